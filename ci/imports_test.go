// Package ci_test checks the rules of the source tree: which packages may import which, and what keeps core pure. Each
// rule is checked on the tree, and on small sources that break it.
package ci_test

import (
	"strings"
	"testing"
)

const module = "github.com/omnirelay/leadership"

// corePackages are those that run in the simulator as well as in production.
var corePackages = append([]string{"./core", "./core/lease", "./core/store", "./core/runqueue", "./core/log/...", "./core/internal/...", "./core/replica"},
	registryPackages...)

// registryPackages are the layers of the registry, from the bottom up.
var registryPackages = []string{
	"./core/registry/internal/rule", "./core/registry/internal/tables", "./core/registry/internal/election", "./core/registry/internal/apply", "./core/registry",
}

// coreImports is everything core may import that is not ours, with what it is for.
// A package is added with a reason why the simulator loses nothing by it.
var coreImports = map[string]string{
	"bytes":           "comparing and building encodings",
	"cmp":             "orders",
	"container/heap":  "the earliest of many deadlines",
	"crypto/sha256":   "hash chains and state hashes",
	"encoding/binary": "fixed encodings below the hashes",
	"encoding/json":   "the tickets of the run queue, which are structs without maps",
	"errors":          "errors",
	"fmt":             "errors and names; it prints maps sorted",
	"hash":            "the type of sha256's state",
	"hash/crc32":      "a fixed checksum, which names the former owner of a shard",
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
		".": "", "./adapters/fence": "", "./adapters/node": clients[1] + "client/pkg/", // only etcd's file utilities
		"./adapters/direct/pgdirect": clients[0], "./adapters/direct/etcddirect": clients[1], "./adapters/direct/redisdirect": clients[2],
	} {
		for _, p := range listPackages(t, "-deps", path) {
			for _, client := range clients {
				if (own == "" || !strings.HasPrefix(p.ImportPath, own)) && strings.HasPrefix(p.ImportPath, client) {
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

// A resource that only guards its data needs no SDK.
func TestTheGuardsLinkNoSDK(t *testing.T) {
	for _, p := range listPackages(t, "-deps", "./adapters/fence/...") {
		if isUnder(p.ImportPath, module+"/adapters/client", module+"/internal/network/transport") {
			t.Errorf("%s is linked", p.ImportPath)
		}
	}
}
