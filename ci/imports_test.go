// Package ci_test checks the rules of the source tree: which packages may import which, and what keeps core pure. Each
// rule is checked on the tree, and on small sources that break it.
package ci_test

import (
	"strings"
	"testing"
)

const module = "github.com/omnirelay/leadership"

// importRule says which directories of this module the packages in a directory may import.
type importRule struct {
	path  string   // the directory, or . for the root package alone; a rule with a longer path takes precedence
	may   []string // the paths of the rules whose packages its code may import; * stands for one path element
	tests []string // what its tests may import in addition
	why   string   // the reason for the limit
}

// importRules must cover every package, and every rule must cover one. imports_layers_test.go has the rules that span
// the tree; a row here cannot override those.
var importRules = []importRule{
	{path: "core", may: []string{"core/logpb"}, tests: []string{"core/lease", "core/registry", "core/replica"},
		why: "a program that guards a resource links only these shared types"},
	{path: "core/logpb",
		why: "the schema of the log outlives every program that reads it"},
	{path: "core/registry", may: []string{"core", "core/logpb"}, tests: []string{"core/coretest"},
		why: "the state machine depends neither on the log that feeds it nor on its callers"},
	{path: "core/lease", may: []string{"core", "core/logpb", "core/registry"}, tests: []string{"core/coretest"},
		why: "both ends of a lease work the same on every log"},
	{path: "core/store", may: []string{"core", "core/logpb"},
		why: "the store contract is the same for the drivers and their callers"},
	{path: "core/log", may: []string{"core", "core/logpb", "core/registry", "core/store"},
		why: "the log interface must not depend on an implementation"},
	{path: "core/log/raft", may: []string{"core", "core/logpb", "core/registry", "core/log"},
		why: "a log returns its results and calls nothing above it"},
	{path: "core/log/external", may: []string{"core", "core/logpb", "core/registry", "core/log", "core/store"},
		why: "a log returns its results and calls nothing above it"},
	{path: "core/internal/direct", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/log", "core/store"},
		why: "a log returns its results and calls nothing above it"},
	{path: "core/replica", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/log/raft", "core/log/external",
		"core/internal/direct"},
		tests: []string{"core/coretest"},
		why:   "it joins the parts of core, and none of them imports it"},
	{path: "core/coretest", may: []string{"core", "core/logpb", "core/store"},
		why: "the tests of every part of core import it"},
	{path: "wire", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/log", "core/replica"},
		why: "messages are converted to and from the types of core, whatever carries them"},
	{path: "wire/nodewire", may: []string{"core", "core/logpb", "core/log", "wire"}, tests: []string{"core/registry", "core/lease", "core/replica"},
		why: "only nodes link the messages between nodes"},
	{path: "sim", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/log/raft", "core/log/external", "core/replica", "sim/plants", "wire"},
		tests: []string{"adapters/config"},
		why:   "a simulated world that reaches into the real one repeats nothing"},
	{path: "sim/plants",
		why: "in a build with planted bugs core itself imports it"},

	{path: ".", may: []string{"adapters/client"},
		why: "the first program of a newcomer needs one import and one call"},
	{path: "adapters/config", may: []string{"core", "core/log", "core/logpb", "core/registry", "adapters/access", "adapters/commandline", "adapters/gossip"},
		why: "settings are read and checked before anything they configure exists; access and gossip declare their own, and the log its timing"},
	{path: "adapters/raftlog", may: []string{"core", "core/logpb", "core/store", "core/log", "adapters/disk", "internal/audit/auditchain", "internal/audit/auditdb",
		"internal/legacy/format2", "internal/logframe"}, tests: []string{"core/registry", "core/replica"},
		why: "a log is opened and tested without the loop that drives it"},
	{path: "internal/logframe",
		why: "a frame is the same whatever it holds"},
	{path: "internal/legacy/format2", may: []string{"core", "core/logpb", "internal/audit/auditchain", "internal/logframe"},
		why: "it reads one file, and raftlog decides when"},
	{path: "internal/audit/auditdb", may: []string{"core", "core/registry", "adapters/disk", "internal/audit/auditquery"}, tests: []string{"core/logpb"},
		why: "the audit file is expendable, so it must not depend on the log or the network"},
	{path: "adapters/stores", may: []string{"core/store"}, tests: []string{"core"},
		why: "the calls on a store are made in one place, whatever server answers"},
	{path: "internal/legacy/oldlayout", may: []string{"core/store"},
		why: "every store driver imports it"},
	{path: "adapters/stores/etcd", may: []string{"core/store", "adapters/stores", "internal/base/storeurl", "internal/legacy/oldlayout"}, tests: []string{"core", "adapters/logtest", "adapters/storeserver"},
		why: "a driver only compares and writes, and core applies the rules of the log"},
	{path: "adapters/stores/postgres", may: []string{"core", "core/store", "adapters/stores", "internal/base/storeurl", "internal/legacy/oldlayout", "internal/sqlguard"},
		tests: []string{"adapters/spawn", "adapters/logtest", "adapters/storeserver", "adapters/client", "adapters/direct"},
		why:   "a driver only compares and writes, and core applies the rules of the log"},
	{path: "adapters/stores/redis", may: []string{"core", "core/store", "adapters/stores", "internal/base/storeurl", "internal/legacy/oldlayout"},
		tests: []string{"core/logpb", "adapters/storeserver", "adapters/logtest"},
		why:   "a driver only compares and writes, and core applies the rules of the log"},
	{path: "adapters/stores/s3", may: []string{"core/logpb", "core/store", "adapters/stores"}, tests: []string{"core", "adapters/storeserver", "adapters/logtest"},
		why: "a driver only compares and writes, and core applies the rules of the log"},
	{path: "adapters/access", may: []string{"core", "core/logpb", "core/registry", "wire", "adapters/signing", "adapters/transport"}, tests: []string{"adapters/watched"},
		why: "who may call is decided apart from what is called, and the same on every API"},
	{path: "adapters/transport", may: []string{"core", "core/registry", "core/log", "wire", "adapters/disk", "adapters/watched"},
		why: "listeners and connections do not depend on what they serve"},
	{path: "adapters/peers", may: []string{"core", "core/log", "core/registry", "wire", "wire/nodewire", "adapters/transport"}, tests: []string{"internal/base/resolve"},
		why: "messages between nodes do not depend on leadership"},
	{path: "adapters/terminal",
		tests: []string{"adapters/terminal/terminaltest"},
		why:   "text is laid out without knowing what it means"},
	{path: "adapters/terminal/terminaltest",
		why: "a terminal for tests knows no program that is shown on it"},
	{path: "internal/base/backoff",
		why: "every adapter may import it, so it must not link anything else"},
	{path: "internal/base/resolve",
		why: "every adapter may import it, so it must not link anything else"},
	{path: "internal/base/resolve/resolvetest", may: []string{"internal/base/poll"},
		why: "every test may import it, so it must not import the code under test"},
	{path: "internal/base/inputfile",
		why: "every package outside core may read a person's file with it, so it must not link anything else"},
	{path: "internal/base/strict",
		why: "the SDK, the settings and the simulator decode their files with it"},
	{path: "internal/base/quietconn",
		why: "every adapter may import it, so it must not link anything else"},
	{path: "internal/base/copylink",
		why: "the SDK and direct mode share one interface, and the SDK must not link direct mode"},
	{path: "internal/base/wallclock",
		why: "the SDK reads the time with it, so it must not link anything else"},
	{path: "internal/base/runenv",
		why: "a simulated machine needs to know nothing about the supervisor"},
	{path: "internal/base/alarm",
		why: "a timer needs to know nothing about what it wakes"},
	{path: "internal/base/logqueue",
		why: "a queue for log lines needs to know nothing about what is logged"},
	{path: "internal/witness", may: []string{"core", "core/registry", "wire", "adapters/disk", "adapters/transport", "internal/base/backoff", "internal/base/resolve"},
		why: "a witness knows keys and processes, and nothing of sessions or leases"},
	{path: "internal/base/buildinfo",
		why: "every program reports its version, so this package must not link anything else"},
	{path: "internal/tool/manpages",
		why: "every program writes its man pages the same way"},
	{path: "internal/base/testseed",
		why: "every test may import it, so it must not import the code under test"},
	{path: "internal/base/virtual",
		why: "every test may import it, so it must not import the code under test"},
	{path: "internal/base/poll",
		why: "every test may import it, so it must not import the code under test"},
	{path: "adapters/commandline", may: []string{"internal/base/buildinfo"},
		why: "behaviour that all programs share must not depend on one of them"},
	{path: "adapters/signing", may: []string{"core", "adapters/disk", "adapters/watched"},
		why: "a program that verifies tokens needs neither a node nor the SDK"},
	{path: "adapters/telemetry", may: []string{"core", "core/logpb", "core/registry", "core/store", "core/replica", "adapters/gossip", "internal/base/logqueue"},
		tests: []string{"core/coretest"},
		why:   "logs and metrics receive their data and call nothing"},
	{path: "adapters/clock", may: []string{"core"},
		why: "the clock of leases is one for servers and members alike"},
	{path: "adapters/spawn",
		why: "it only hides how platforms start and stop processes"},
	{path: "adapters/disk",
		why: "it only hides how platforms lock and sync files"},
	{path: "adapters/watched",
		why: "files and URLs are reloaded in one way, whatever they contain"},
	{path: "adapters/gossip", may: []string{"core", "wire", "adapters/disk", "adapters/transport", "adapters/watched"},
		tests: []string{"adapters/spawn"},
		why:   "gossip reports what it observes, and others decide what to do about it"},
	{path: "adapters/stream", may: []string{"core/registry", "core/replica"},
		why: "a subscriber gets the same events, whether it calls a node or embeds one"},
	{path: "adapters/host", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/replica", "adapters/clock", "adapters/stream", "internal/base/alarm", "internal/base/wallclock"},
		tests: []string{"core/coretest", "adapters/raftlog"},
		why:   "the loop is handed its log and its network, so that tests can hand it others"},
	{path: "internal/service", may: []string{"core", "core/lease", "core/logpb", "core/registry", "core/replica", "wire",
		"adapters/access", "adapters/signing", "adapters/stream", "adapters/transport", "internal/audit/auditquery", "internal/legacy/views", "internal/witness", "internal/base/wallclock"},
		tests: []string{"core/coretest"},
		why:   "a copy in direct mode serves the operations without HTTP, the Lease API or metrics"},
	{path: "adapters/api", may: []string{"core", "core/lease", "core/logpb", "core/registry", "core/replica", "wire", "docs", "internal/service",
		"adapters/access", "adapters/clock", "internal/audit/auditquery", "internal/leaseapi", "internal/legacy/leases", "adapters/page", "adapters/signing", "adapters/stream", "adapters/telemetry", "internal/health"},
		tests: []string{"adapters/transport", "internal/legacy/views", "internal/witness", "core/log", "adapters/api/apitest", "adapters/host"},
		why:   "the API is given its node, and depends on neither the log nor the main loop"},
	{path: "adapters/client", may: []string{"core", "core/logpb", "core/lease", "wire", "adapters/clock", "adapters/fence", "adapters/transport", "internal/witness", "internal/base/wallclock", "internal/base/copylink"}, tests: []string{"core/registry"},
		why: "a member links its own side of the protocol, and not the registry's"},
	{path: "adapters/route", may: []string{"core", "wire", "adapters/client"}, tests: []string{"leadershiptest", "adapters/fence"},
		why: "routing needs only the event stream"},
	{path: "adapters/shards", may: []string{"core", "wire", "adapters/client", "adapters/route", "internal/base/backoff"}, tests: []string{"leadershiptest"},
		why: "shards are ordinary scopes"},
	{path: "leadershiptest", may: []string{"core", "core/logpb", "core/registry", "core/log", "core/replica", "wire", "adapters/*", "internal/node/nodeenv", "internal/base/virtual"},
		tests: []string{"core/lease", "core/store", "internal/direct", "internal/direct/memstore", "internal/meshrun", "internal/base/backoff", "internal/base/runenv", "internal/base/wallclock"},
		why:   "people test against the nodes that ship, and no simulation of them"},
	{path: "examples/service", may: []string{"adapters/client", "adapters/config", "adapters/node"}, tests: []string{"adapters/spawn", "adapters/transport"},
		why: "shows that three imports are enough to embed a node"},
	{path: "examples/orders", may: []string{"adapters/client", "adapters/shards"},
		why: "the example uses only the packages for applications"},
	{path: "examples/coordinator", may: []string{"adapters/client", "adapters/fence", "adapters/shards"},
		why: "the example uses only the packages for applications"},
	{path: "examples/coordinator/demo", may: []string{"adapters/client", "adapters/spawn"},
		why: "the demo sees only what the example's processes print"},
	{path: "adapters/localcluster", may: []string{"adapters/client", "adapters/disk", "adapters/gossip", "adapters/spawn", "adapters/transport"},
		why: "clusters on this machine are laid out in one way, whoever starts them"},
	{path: "adapters/supervisor", may: []string{"adapters/client", "adapters/clock", "internal/witness", "internal/base/runenv"}, tests: []string{"leadershiptest", "wire"},
		why: "kills in time whatever the registry or the network do, and so knows nothing of them but the lease"},
	{path: "adapters/page", may: []string{"wire", "internal/health"}, why: "the page shows only what the API returns"},
	{path: "internal/health", may: []string{"core", "core/registry", "wire", "adapters/commandline", "adapters/transport"},
		why: "omnirelay status and the page reach the same verdict from the nodes' answers alone"},
	{path: "internal/leaseapi", may: []string{"core", "core/logpb", "core/registry", "core/replica", "adapters/access"},
		why: "applies the Kubernetes API conventions to Lease objects, and leaves the leadership to the registry"},
	{path: "adapters/kubernetes", may: []string{"core", "core/registry", "core/replica", "wire", "internal/leaseapi", "internal/legacy/leases"},
		tests: []string{"core/log", "core/logpb", "adapters/*"},
		why:   "it only forwards the names that earlier releases exported"},
	{path: "internal/legacy/leases", may: []string{"core", "core/logpb", "core/registry", "core/replica", "wire", "adapters/access", "internal/leaseapi"},
		why: "it translates electors' requests, and the registry decides"},
	{path: "internal/legacy/views", may: []string{"core", "core/registry", "core/replica", "wire"},
		why: "it converts messages, whatever carries them"},
	{path: "adapters/api/apitest", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/replica"},
		why: "a node for the tests of what is served, without a loop, a log or a network"},
	{path: "adapters/logtest", may: []string{"core", "core/coretest", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/replica", "adapters/storeserver", "adapters/host", "adapters/raftlog",
		"internal/audit/auditquery", "internal/audit/storetrail"},
		why: "the conformance suite must not depend on the drivers that it checks"},
	{path: "internal/audit/auditquery", may: []string{"core", "core/registry"},
		why: "a query on the audit trail is the same for every place that stores the trail"},
	{path: "internal/audit/storetrail", may: []string{"core", "core/store", "internal/audit/auditquery"},
		why: "the trail in an external store is searched and trimmed through the store's calls, whichever driver serves them"},
	{path: "internal/sqlguard", tests: []string{"adapters/fence", "adapters/stores/postgres", "adapters/storeserver"},
		why: "the SQL guard has one source, whoever installs it"},
	{path: "adapters/fence", may: []string{"core", "wire", "adapters/disk", "internal/sqlguard"},
		tests: []string{"adapters/signing", "adapters/storeserver"},
		why:   "a resource takes the guard without taking a node of the registry"},
	{path: "adapters/storeserver", may: []string{"adapters/spawn", "adapters/disk"},
		why: "it only starts third-party servers"},

	{path: "adapters/node", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/replica", "wire", "adapters/*", "internal/*", "internal/audit/*", "internal/base/*", "internal/node/*"},
		tests: []string{"core/coretest"},
		why:   "a program that embeds a node with the raft log links no store client"},
	{path: "adapters/node/allstores", may: []string{"core/store", "adapters/config", "adapters/node", "adapters/stores", "adapters/stores/*", "internal/node/nodeconfig"},
		tests: []string{"adapters/storeserver", "adapters/transport"},
		why:   "only this package links every store client"},
	{path: "internal/inprocess", may: []string{"core", "adapters/access", "adapters/client"},
		why: "an embedded node and a copy in direct mode serve their own process in the same way"},
	{path: "internal/direct", may: []string{"core", "core/logpb", "core/log", "core/registry", "core/replica", "core/store", "adapters/*", "internal/audit/*",
		"internal/inprocess", "internal/service", "internal/witness", "internal/base/backoff", "internal/base/wallclock"},
		why: "a copy is given its store, so that an application links only one driver"},
	{path: "internal/direct/memstore", may: []string{"core/store", "adapters/stores", "internal/base/backoff"},
		why: "a store for tests is a driver like any other"},
	{path: "internal/meshrun", may: []string{"core", "core/registry", "core/store", "adapters/client", "adapters/supervisor", "internal/direct", "internal/base/backoff", "internal/base/wallclock"},
		why: "mesh run is given its store and its command, so that the swarm can run it"},
	{path: "internal/direct/anystore", may: []string{"core/store", "adapters/stores", "adapters/stores/*", "internal/direct", "internal/witness",
		"internal/base/storeurl"},
		why: "only the commands choose a driver by its URL"},
	{path: "internal/direct/child", may: []string{"core", "core/logpb", "core/registry", "core/replica", "core/store", "wire", "adapters/access", "adapters/api",
		"adapters/client", "internal/direct", "internal/direct/anystore", "internal/inprocess", "internal/witness", "internal/base/backoff", "internal/base/buildinfo"},
		why: "the packages' child only joins a copy to the HTTP API"},
	{path: "clients/omnirelay-direct", may: []string{"internal/direct/child"},
		why: "the packages ship it, so it must stay small"},
	{path: "adapters/direct", may: []string{"adapters/client", "adapters/stores", "adapters/stores/*", "internal/direct"},
		why: "each package only joins one driver to a copy"},
	{path: "internal/base/storeurl", may: []string{"internal/base/inputfile"},
		why: "every driver keeps passwords out of its errors in the same way"},
	{path: "internal/node/nodeenv", may: []string{"core", "core/log", "adapters/client", "adapters/clock", "adapters/config", "adapters/host", "adapters/peers", "adapters/transport", "internal/witness"},
		why: "only leadershiptest may replace the disk, network and clock of a node"},
	{path: "internal/node/heaptrim",
		why: "it watches only the Go runtime"},
	{path: "internal/node/nodecert", may: []string{"adapters/config", "adapters/transport"},
		why: "a certificate is checked in one way, whether a node runs or not"},
	{path: "internal/node/nodeconfig", may: []string{"adapters/config", "adapters/raftlog", "adapters/watched"},
		why: "a node and the backup commands read the same settings in the same way"},
	{path: "internal/legacy/format1", may: []string{"core", "core/logpb", "core/registry", "core/store", "adapters/config", "adapters/disk", "adapters/stores/postgres", "internal/tool/backup", "internal/node/nodeconfig",
		"internal/audit/auditchain", "internal/legacy/oldlayout"},
		tests: []string{"core/log/raft", "adapters/raftlog"},
		why:   "only leaderd import reads the data of release 0.1"},
	{path: "internal/tool/backup", may: []string{"core", "core/logpb", "core/registry", "core/store", "core/log", "core/log/*", "adapters/*", "adapters/node/allstores", "internal/node/*",
		"core/coretest", "internal/audit/auditchain", "internal/legacy/oldlayout", "internal/direct/anystore"},
		tests: []string{"core/coretest"},
		why:   "backup, restore and the fence jump work on stored data, without a replica"},
	{path: "internal/legacy/migrate", may: []string{"core/registry", "core/store", "core/log/external", "adapters/config", "adapters/disk",
		"adapters/raftlog", "internal/legacy/oldlayout", "internal/node/nodeconfig", "internal/tool/backup"},
		why: "a migration is a backup and a restore"},
	{path: "internal/audit/auditchain", may: []string{"core", "core/registry"}, tests: []string{"core/logpb", "internal/tool/backup"},
		why: "the chain is verified in one way, wherever its records are stored"},
	{path: "internal/node/redact", may: []string{"core", "adapters/config"},
		why: "secrets are hidden in one way, whether the node runs or not"},
	{path: "internal/tool/support", may: []string{"wire", "adapters/config", "internal/node/redact"},
		why: "a support bundle holds only what nodes serve and what redact lets through"},
	{path: "internal/tool/conform",
		may: []string{"core", "core/logpb", "wire", "adapters/client", "adapters/clock", "adapters/spawn", "adapters/transport"},
		why: "the suite plays the nodes itself, so that a scenario decides every answer"},
	{path: "internal/tool/systemd",
		why: "only a program's main function reports its state, and an embedded node must not"},
	{path: "internal/tool/devcluster", may: []string{"core", "adapters/*", "internal/witness"},
		why: "the development cluster starts nodes as processes"},
	{path: "cmd/leaderd", may: []string{"core/registry", "core/log", "core/log/raft", "core/replica", "adapters/*", "adapters/node/allstores", "adapters/stores/postgres", "internal/*", "internal/*/*"},
		why: "the command only parses flags, handles signals and prints"},
	{path: "cmd/omnirelay", may: []string{"core", "core/registry", "core/replica", "wire", "adapters/*", "internal/*", "internal/tool/manpages",
		"internal/base/resolve", "internal/tool/conform", "internal/tool/support", "internal/tool/systemd",
		"core/store", "adapters/stores/postgres", "internal/direct/anystore", "internal/direct/child", "internal/base/storeurl", "internal/base/backoff"},
		tests: []string{"adapters/api/apitest", "adapters/terminal/terminaltest"},
		why:   "the shipped program cannot plant a bug or enter a simulation"},
	{path: "cmd/simrun", may: []string{"core", "core/logpb", "wire", "sim", "sim/plants", "internal/base/*", "internal/tool/manpages", "adapters/config", "adapters/terminal"},
		why: "adapters only read settings and print results: a verdict on core must not rest on one"},

	{path: "docs", why: "the description of the API travels in the program that serves it"},
	{path: "ci", why: "the checks read the tree and import none of it"},
	{path: "ci/mutants", may: []string{"sim"}, why: "mutants are judged by the simulator alone"},
	{path: "ci/configdoc", may: []string{"core", "adapters/config"}, why: "the settings page is generated from the settings alone"},
	{path: "ci/metricsdoc", may: []string{"core/logpb", "core/registry", "core/replica", "adapters/gossip", "adapters/telemetry"},
		why: "the metrics page is generated from a scrape, without a running node"},
	{path: "fuzz", tests: []string{"wire/nodewire", "core", "core/logpb", "core/registry", "core/lease", "core/log", "core/replica", "wire", "adapters/*"},
		why: "fuzz targets reach the decoders through exported names, as outside input does"},
	{path: "tests/direct", tests: []string{"core", "core/store", "wire", "adapters/*", "internal/direct", "internal/direct/memstore", "internal/base/wallclock"},
		why: "copies run in virtual time on a store in memory"},
	{path: "tests", may: []string{"core", "core/logpb", "core/registry", "core/log", "core/replica", "wire", "adapters/*", "internal/base/poll"}, tests: []string{".", "core/lease", "core/store", "wire", "adapters/*", "adapters/stores/*"},
		why: "tests with real processes see what a user sees, and no simulation"},
}

// corePackages are those that run in the simulator as well as in production.
var corePackages = []string{"./core", "./core/registry", "./core/lease", "./core/store", "./core/log/...", "./core/internal/...", "./core/replica"}

// coreImports is everything core may import that is not ours, with what it is for.
// A package is added with a reason why the simulator loses nothing by it.
var coreImports = map[string]string{
	"bytes":           "comparing and building encodings",
	"cmp":             "orders",
	"container/heap":  "the earliest of many deadlines",
	"crypto/sha256":   "hash chains and state hashes",
	"encoding/binary": "fixed encodings below the hashes",
	"errors":          "errors",
	"fmt":             "errors and names; it prints maps sorted",
	"hash":            "the type of sha256's state",
	"hash/fnv":        "ids made of names, the same in every process",
	"iter":            "pull-based iteration",
	"maps":            "copies and comparisons; unsorted iteration is refused by purity_test.go",
	"math":            "integer bounds",
	"math/bits":       "integer arithmetic",
	"math/rand/v2":    "seeded sources; the global ones are refused by purity_test.go",
	"slices":          "sorting and searching",
	"sort":            "sorting and searching",
	"strconv":         "numbers in names",
	"strings":         "names",
	"time":            "Duration; every function is refused by purity_test.go",
	"unicode":         "checking names",
	"unicode/utf8":    "checking names",

	"go.etcd.io/raft/v3":                              "RawNode: messages in, Ready out, no goroutine",
	"go.etcd.io/raft/v3/confchange":                   "reading changes of the voters out of a log that no raft runs on",
	"go.etcd.io/raft/v3/raftpb":                       "what raft persists and sends",
	"go.etcd.io/raft/v3/tracker":                      "reading how far the followers are",
	"go.etcd.io/raft/v3/quorum":                       "counts answers as raft does; the result does not depend on the order of the voters",
	"google.golang.org/protobuf/encoding/protowire":   "finding fields this version does not know",
	"google.golang.org/protobuf/proto":                "the encoding of log and snapshots",
	"google.golang.org/protobuf/reflect/protoreflect": "refusing fields this version does not know",
}

// coreBans says of packages that someone may want in core why they are not there.
// What is neither here nor in coreImports is refused all the same.
var coreBans = map[string]string{
	"context":      "a context carries a clock and a channel: pass a deadline of the type Time",
	"crypto/rand":  "randomness comes from the seed, or no run can be repeated",
	"database/sql": "stores are adapters behind the Log port",
	"hash/maphash": "its seed differs in every process: replicas would disagree",
	"io":           "reading and writing is an adapter's: core takes and returns data",
	"log":          "core returns records; adapters log them",
	"log/slog":     "core returns records; adapters log them",
	"math/rand":    "its sources are shared by the process: use math/rand/v2 with a seeded source",
	"net":          "messages are returned, adapters send them",
	"os":           "core knows no machine: pass in what it needs",
	"os/exec":      "core knows no machine",
	"reflect":      "what is hashed and compared is written out field by field",
	"runtime":      "what the scheduler and the collector do differs from run to run",
	"sync":         "one goroutine owns a replica: a lock hides that two do",
	"sync/atomic":  "one goroutine owns a replica; a Guard shared by many is wrapped in adapters/fence",
	"unsafe":       "an address differs from run to run",
}

// closureBans may not be reached from core by any path.
var closureBans = map[string]string{
	"net":          "a library of core's that opens sockets cannot be simulated",
	"os/exec":      "a library of core's that starts processes cannot be simulated",
	"database/sql": "a library of core's that opens databases cannot be simulated",
}

func TestImportRules(t *testing.T) {
	report(t, brokenImportRules(importRules, listPackages(t, "./...")))
}

func TestEveryPackageSaysWhatItIs(t *testing.T) {
	for _, p := range listPackages(t, "./...") {
		if p.Doc == "" && len(p.GoFiles) > 0 { // go list reads no comment in tests
			t.Errorf("%s has no package comment", p.ImportPath)
		}
	}
}

func TestCoreImportsNothingImpure(t *testing.T) {
	report(t, brokenAllowList(listPackages(t, corePackages...)))
}

func TestCoreReachesNoMachine(t *testing.T) {
	report(t, brokenClosure(listPackages(t, "-deps", "./core/...")))
}

func report(t *testing.T, problems []string) {
	t.Helper()
	for _, problem := range problems {
		t.Error(problem)
	}
}

func TestAProgramLinksOnlyItsOwnStoreClient(t *testing.T) {
	clients := []string{"github.com/jackc/pgx/", "go.etcd.io/etcd/", "github.com/redis/", "github.com/minio/"}
	for path, own := range map[string]string{
		".": "", "./adapters/direct/pgdirect": clients[0], "./adapters/direct/etcddirect": clients[1], "./adapters/direct/redisdirect": clients[2],
	} {
		for _, p := range listPackages(t, "-deps", path) {
			for _, client := range clients {
				if client != own && strings.HasPrefix(p.ImportPath, client) {
					t.Errorf("%s links %s", path, p.ImportPath)
				}
			}
		}
	}
}

// A program that campaigns for leadership or guards a resource must link neither Raft nor a YAML library.
func TestTheSDKLinksNoRaftOrYAML(t *testing.T) {
	for _, p := range listPackages(t, "-deps", ".", "./adapters/client", "./adapters/fence/...", "./adapters/supervisor") {
		if strings.HasPrefix(p.ImportPath, "go.etcd.io/raft/") || strings.Contains(p.ImportPath, "yaml") {
			t.Errorf("%s is linked", p.ImportPath)
		}
	}
}
