// Package ci_test holds the rules of the house as tests: who may import whom, and
// what keeps core pure. Each rule is checked on the tree and, so that it cannot
// rot, on small sources that break it.
package ci_test

import (
	"strings"
	"testing"
)

const module = "github.com/omnirelay/leadership"

// room is a folder with a wall: its packages may import those of the rooms named
// here and no others of ours.
type room struct {
	path string   // the folder, . for that of the module alone; a longer path of another room takes precedence
	may  []string // rooms its code may import; * stands for one path element
	// tests names rooms that its tests may import besides.
	tests []string
	why   string // what the wall keeps out
}

// rooms is the table of the house. A folder that is not in it fails the test, and
// so does a room that has no package any more.
var rooms = []room{
	{path: "core", may: []string{"core/logpb"}, tests: []string{"core/lease", "core/registry", "core/replica"},
		why: "the words that all speak: whoever guards a resource takes no more than these"},
	{path: "core/logpb",
		why: "the schema of the log outlives every program that reads it"},
	{path: "core/registry", may: []string{"core", "core/logpb"}, tests: []string{"core/coretest"},
		why: "the state machine knows neither the log that feeds it nor who asks"},
	{path: "core/lease", may: []string{"core", "core/logpb", "core/registry"}, tests: []string{"core/coretest"},
		why: "both ends of a lease are argued in one place, whatever log lies under them"},
	{path: "core/store", may: []string{"core", "core/logpb"},
		why: "what a store promises is the same to whoever keeps one and whoever calls it"},
	{path: "core/log", may: []string{"core", "core/logpb", "core/registry", "core/store"},
		why: "a log is what it promises, not how it keeps that"},
	{path: "core/log/raft", may: []string{"core", "core/logpb", "core/registry", "core/log"},
		why: "a log returns what became true, and calls nobody"},
	{path: "core/log/external", may: []string{"core", "core/logpb", "core/registry", "core/log", "core/store"},
		why: "a log returns what became true, and calls nobody"},
	{path: "core/replica", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/log/raft", "core/log/external"},
		tests: []string{"core/coretest"},
		why:   "only here an entry is applied, and nothing in core knows of it"},
	{path: "core/coretest", may: []string{"core", "core/logpb", "core/store"},
		why: "what tests of core share says the same to all of them"},
	{path: "wire", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/log", "core/replica"},
		why: "messages are converted to and from what core says, wherever they travel"},
	{path: "wire/nodewire", may: []string{"core", "core/logpb", "core/log", "wire"}, tests: []string{"core/registry", "core/lease", "core/replica"},
		why: "what only nodes say to each other is linked by nothing else"},
	{path: "sim", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/log/raft", "core/log/external", "core/replica", "sim/plants", "wire"},
		tests: []string{"adapters/config"},
		why:   "a simulated world that reaches into the real one repeats nothing"},
	{path: "sim/plants",
		why: "in a build with planted bugs core itself imports it"},

	{path: ".", may: []string{"adapters/client"},
		why: "the first program of a newcomer needs one import and one call"},
	{path: "adapters/config", may: []string{"core", "core/logpb", "core/registry", "adapters/access", "adapters/commandline", "adapters/gossip"},
		why: "settings are read and checked before anything they configure exists; access and gossip declare their own"},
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
		why: "every driver refuses the data of the first release in the same words"},
	{path: "adapters/stores/etcd", may: []string{"core/store", "adapters/stores", "internal/legacy/oldlayout"}, tests: []string{"core", "adapters/logtest", "adapters/storeserver"},
		why: "a driver compares and writes, and knows no rule of the log"},
	{path: "adapters/stores/postgres", may: []string{"core", "core/store", "adapters/stores", "internal/legacy/oldlayout", "internal/sqlguard"},
		tests: []string{"adapters/spawn", "adapters/logtest", "adapters/storeserver"},
		why:   "a driver compares and writes, and knows no rule of the log"},
	{path: "adapters/stores/redis", may: []string{"core", "core/store", "adapters/stores", "internal/legacy/oldlayout"},
		tests: []string{"core/logpb", "adapters/storeserver", "adapters/logtest"},
		why:   "a driver compares and writes, and knows no rule of the log"},
	{path: "adapters/stores/s3", may: []string{"core/logpb", "core/store", "adapters/stores"}, tests: []string{"core", "adapters/storeserver", "adapters/logtest"},
		why: "a driver compares and writes, and knows no rule of the log"},
	{path: "adapters/access", may: []string{"core", "core/logpb", "core/registry", "wire", "adapters/signing", "adapters/transport"}, tests: []string{"adapters/watched"},
		why: "who may call is decided apart from what is called, and the same on every API"},
	{path: "adapters/transport", may: []string{"core", "core/registry", "core/log", "wire", "adapters/disk", "adapters/watched"},
		why: "listeners and connections know nothing of what is served on them"},
	{path: "adapters/peers", may: []string{"core", "core/log", "core/registry", "wire", "wire/nodewire", "adapters/transport"},
		why: "nodes reach each other without a word on who leads"},
	{path: "adapters/terminal",
		tests: []string{"adapters/terminal/terminaltest"},
		why:   "text for people is laid out without knowing what it says"},
	{path: "adapters/terminal/terminaltest",
		why: "a terminal for tests knows no program that is shown on it"},
	{path: "internal/base/backoff",
		why: "every adapter may import it, so it must not link anything else"},
	{path: "internal/base/inputfile",
		why: "every package outside core may read a person's file with it, so it must not link anything else"},
	{path: "internal/base/logqueue",
		why: "a queue for log lines needs to know nothing about what is logged"},
	{path: "internal/witness", may: []string{"core", "core/registry", "wire", "adapters/disk", "adapters/transport", "internal/base/backoff"},
		why: "a witness knows keys and processes, and nothing of sessions or leases"},
	{path: "internal/base/buildinfo",
		why: "every program reports its version, so this package must not link anything else"},
	{path: "internal/tool/manpages",
		why: "every program writes its man pages the same way"},
	{path: "internal/base/testseed",
		why: "every test may import it, so it must not import the code under test"},
	{path: "internal/base/poll",
		why: "every test may import it, so it must not import the code under test"},
	{path: "adapters/commandline", may: []string{"internal/base/buildinfo"},
		why: "what all programs say alike knows none of them"},
	{path: "adapters/signing", may: []string{"core", "adapters/disk", "adapters/watched"},
		why: "whoever verifies a token needs nothing of those who serve or lead"},
	{path: "adapters/telemetry", may: []string{"core", "core/logpb", "core/registry", "core/store", "core/replica", "adapters/gossip", "internal/base/logqueue"},
		tests: []string{"core/coretest"},
		why:   "logs and metrics are told, they ask nobody"},
	{path: "adapters/clock", may: []string{"core"},
		why: "the clock of leases is one for servers and members alike"},
	{path: "adapters/spawn",
		why: "what systems do differently with processes is written once, for whoever starts some"},
	{path: "adapters/disk",
		why: "what systems do differently with files is written once, for whoever keeps some"},
	{path: "adapters/watched",
		why: "what others change is watched in one way, whatever it means"},
	{path: "adapters/gossip", may: []string{"core", "wire", "adapters/disk", "adapters/transport", "adapters/watched"},
		tests: []string{"adapters/spawn"},
		why:   "gossip tells what it hears, and knows neither who listens nor what is done about it"},
	{path: "adapters/stream", may: []string{"core/registry", "core/replica"},
		why: "a reader is told the same, whether it calls a node or embeds one"},
	{path: "adapters/host", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/replica", "adapters/clock", "adapters/stream"},
		tests: []string{"core/coretest", "adapters/raftlog"},
		why:   "the loop is handed its log and its network, so that tests can hand it others"},
	{path: "adapters/api", may: []string{"core", "core/lease", "core/logpb", "core/registry", "core/replica", "wire", "docs",
		"adapters/access", "adapters/clock", "internal/audit/auditquery", "internal/leaseapi", "internal/legacy/leases", "internal/legacy/views", "adapters/page", "adapters/signing", "adapters/stream", "adapters/telemetry", "adapters/transport", "internal/health", "internal/witness"},
		tests: []string{"core/log", "adapters/api/apitest", "adapters/host"},
		why:   "what the API does is written once, and knows none of the ways it is called by"},
	{path: "adapters/client", may: []string{"core", "core/logpb", "core/lease", "wire", "adapters/clock", "adapters/fence", "adapters/transport", "internal/witness"}, tests: []string{"core/registry"},
		why: "a member is linked with the protocol's side of members, and nothing of the registry's"},
	{path: "adapters/route", may: []string{"core", "wire", "adapters/client"}, tests: []string{"leadershiptest", "adapters/fence"},
		why: "who calls a leader knows what streams of events tell, and no more"},
	{path: "adapters/shards", may: []string{"core", "wire", "adapters/client", "adapters/route"}, tests: []string{"leadershiptest"},
		why: "shards are scopes, led and called as all others"},
	{path: "leadershiptest", may: []string{"core", "core/logpb", "core/registry", "core/log", "core/replica", "wire", "adapters/*", "internal/node/nodeenv"}, tests: []string{"core/lease"},
		why: "people test against the nodes that ship, and no simulation of them"},
	{path: "examples/service", may: []string{"adapters/client", "adapters/config", "adapters/node"}, tests: []string{"adapters/spawn", "adapters/transport"},
		why: "shows that three imports are enough to embed a node"},
	{path: "examples/orders", may: []string{"adapters/client", "adapters/shards"},
		why: "shows what a service can do with what a service has"},
	{path: "adapters/localcluster", may: []string{"adapters/client", "adapters/disk", "adapters/gossip", "adapters/spawn", "adapters/transport"},
		why: "clusters on this machine are laid out in one way, whoever starts them"},
	{path: "adapters/supervisor", may: []string{"adapters/client", "adapters/clock", "internal/witness"}, tests: []string{"leadershiptest", "wire"},
		why: "kills in time whatever the registry or the network do, and so knows nothing of them but the lease"},
	{path: "adapters/page", may: []string{"wire", "internal/health"}, why: "the page knows of a cluster what its API tells"},
	{path: "internal/health", may: []string{"core/registry", "wire", "adapters/commandline", "adapters/transport"},
		why: "omnirelay status and the page reach the same verdict from the nodes' answers alone"},
	{path: "internal/leaseapi", may: []string{"core", "core/logpb", "core/registry", "core/replica", "adapters/access"},
		why: "applies the Kubernetes API conventions to Lease objects, and leaves the leadership to the registry"},
	{path: "adapters/kubernetes", may: []string{"wire", "internal/leaseapi", "internal/legacy/leases"},
		tests: []string{"core", "core/log", "core/logpb", "core/registry", "core/replica", "adapters/*"},
		why:   "it only forwards the names that earlier releases exported"},
	{path: "internal/legacy/leases", may: []string{"core", "core/logpb", "core/registry", "core/replica", "wire", "adapters/access", "internal/leaseapi"},
		why: "translates what electors ask for, and decides nothing that the registry decides"},
	{path: "internal/legacy/views", may: []string{"core", "core/registry", "core/replica", "wire"},
		why: "it converts messages, whatever carries them"},
	{path: "adapters/api/apitest", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/replica"},
		why: "a node for the tests of what is served, without a loop, a log or a network"},
	{path: "adapters/logtest", may: []string{"core", "core/coretest", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/replica", "adapters/storeserver", "adapters/host", "adapters/raftlog",
		"internal/audit/auditquery", "internal/audit/storetrail"},
		why: "a suite that knew the stores it judges would bend to them"},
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
		why: "starts programs of others, and knows as little of us as they do"},

	{path: "adapters/node", may: []string{"core", "core/logpb", "core/registry", "core/lease", "core/store", "core/log", "core/replica", "wire", "adapters/*", "internal/*", "internal/audit/*", "internal/base/*", "internal/node/*"},
		tests: []string{"core/coretest"},
		why:   "a program that embeds a node with the raft log links no store client"},
	{path: "adapters/node/allstores", may: []string{"core/store", "adapters/config", "adapters/node", "adapters/stores", "adapters/stores/*", "internal/node/nodeconfig"},
		tests: []string{"adapters/storeserver", "adapters/transport"},
		why:   "only this package links every store client"},
	{path: "internal/node/nodeenv", may: []string{"core", "core/log", "adapters/client", "adapters/clock", "adapters/config", "adapters/host", "adapters/peers", "adapters/transport", "internal/witness"},
		why: "only leadershiptest may replace the disk, network and clock of a node"},
	{path: "internal/node/nodecert", may: []string{"adapters/config", "adapters/transport"},
		why: "a certificate is checked in one way, whether a node runs or not"},
	{path: "internal/node/nodeconfig", may: []string{"adapters/config", "adapters/raftlog", "adapters/watched"},
		why: "a node and the backup commands read the same settings in the same way"},
	{path: "internal/legacy/format1", may: []string{"core", "core/logpb", "core/registry", "core/store", "adapters/config", "adapters/disk", "adapters/stores/postgres", "internal/tool/backup", "internal/node/nodeconfig",
		"internal/audit/auditchain", "internal/legacy/oldlayout"},
		tests: []string{"core/log/raft", "adapters/raftlog"},
		why:   "only leaderd import reads the data of release a59a86e"},
	{path: "internal/tool/backup", may: []string{"core", "core/logpb", "core/registry", "core/store", "core/log", "core/log/*", "adapters/*", "adapters/node/allstores", "internal/node/*",
		"core/coretest", "internal/audit/auditchain", "internal/legacy/oldlayout"},
		tests: []string{"core/coretest"},
		why:   "backup, restore and the fence jump work on stored data, without a replica"},
	{path: "internal/legacy/migrate", may: []string{"core/registry", "core/store", "core/log/external", "adapters/config", "adapters/disk",
		"adapters/raftlog", "internal/legacy/oldlayout", "internal/node/nodeconfig", "internal/tool/backup"},
		why: "a migration is a backup and a restore"},
	{path: "internal/audit/auditchain", may: []string{"core", "core/registry"}, tests: []string{"core/logpb", "internal/tool/backup"},
		why: "the chain is verified in one way, wherever its records are stored"},
	{path: "internal/tool/devcluster", may: []string{"core", "adapters/*", "internal/witness"},
		why: "the development cluster starts nodes as processes"},
	{path: "cmd/leaderd", may: []string{"core/registry", "core/log", "core/log/raft", "core/replica", "adapters/*", "adapters/node/allstores", "adapters/stores/postgres", "internal/*", "internal/*/*"},
		why: "the command only parses flags, handles signals and prints"},
	{path: "cmd/omnirelay", may: []string{"core", "core/registry", "wire", "adapters/*", "internal/*", "internal/tool/manpages"},
		tests: []string{"core/replica", "adapters/api/apitest", "adapters/terminal/terminaltest"},
		why:   "the shipped program cannot plant a bug or enter a simulation"},
	{path: "cmd/simrun", may: []string{"core/logpb", "wire", "sim", "sim/plants", "internal/base/*", "internal/tool/manpages", "adapters/config", "adapters/terminal"},
		why: "adapters only read settings and print results: a verdict on core must not rest on one"},

	{path: "docs", why: "the description of the API travels in the program that serves it"},
	{path: "ci", why: "the rules of the house look at the others from outside"},
	{path: "ci/configdoc", may: []string{"core", "adapters/config"}, why: "the settings page is generated from the settings alone"},
	{path: "ci/metricsdoc", may: []string{"core/logpb", "core/registry", "core/replica", "adapters/gossip", "adapters/telemetry"},
		why: "the metrics page is generated from a scrape, without a running node"},
	{path: "fuzz", tests: []string{"wire/nodewire", "core", "core/logpb", "core/registry", "core/lease", "core/log", "core/replica", "wire", "adapters/*"},
		why: "targets reach readers as strangers do, through what packages export"},
	{path: "tests", may: []string{"core", "core/logpb", "core/registry", "core/log", "core/replica", "wire", "adapters/*", "internal/base/poll"}, tests: []string{"core/lease", "core/store", "wire", "adapters/*", "adapters/stores/*"},
		why: "tests with real processes see what a user sees, and no simulation"},
}

// corePackages are those that run in the simulator as well as in production.
var corePackages = []string{"./core", "./core/registry", "./core/lease", "./core/store", "./core/log/...", "./core/replica"}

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

func TestRooms(t *testing.T) {
	report(t, brokenWalls(rooms, listPackages(t, "./...")))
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

// Who stands for leadership or guards a resource takes no consensus with it.
func TestTheSDKLinksNoRaft(t *testing.T) {
	for _, p := range listPackages(t, "-deps", ".", "./adapters/client", "./adapters/fence/...", "./adapters/supervisor") {
		if strings.HasPrefix(p.ImportPath, "go.etcd.io/raft/") {
			t.Errorf("%s is linked", p.ImportPath)
		}
	}
}
