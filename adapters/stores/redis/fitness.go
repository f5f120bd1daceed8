package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
)

const (
	oldestMajor = 7 // of the server's version
	// checkEvery is how old what we know of a server's settings may be when a call
	// is made.
	checkEvery = time.Second
	// sentinelChannel is where Sentinels talk about the servers they watch: each
	// subscribes on every one of them.
	sentinelChannel = "__sentinel__:hello"

	clusterReason  = "the server is in Cluster mode, which promotes replicas that lack acknowledged writes: use a single primary"
	sentinelReason = "a Sentinel watches the server and would promote a replica that lacks acknowledged writes: " +
		"remove it from Sentinel (SENTINEL REMOVE), or use another store"
)

// wanted are the settings that keep what was acknowledged. appendfsync always makes
// a reply mean that the disk has it: Redis writes and syncs the append-only file in
// beforeSleep, before any reply of that round goes out (server.c: "must be done
// before handleClientsWithPendingWritesUsingThreads, in case of appendfsync=always"),
// never writes to a connection in the round that read from it (the write barrier of
// installClientWriteHandler in networking.c), and exits when a write or a sync fails
// (flushAppendOnlyFile in aof.c). It holds for readers too: nobody is shown what is
// not on disk. A script's writes lie there between MULTI and EXEC, and a half one is
// cut off when the file is read again (loadSingleAppendOnlyFile).
var wanted = []struct{ name, value, why string }{
	{"appendonly", "yes", "a crash would lose acknowledged writes"},
	{"appendfsync", "always", "a crash would lose the writes acknowledged in the last second"},
	{"no-appendfsync-on-rewrite", "no", "a crash would lose the writes acknowledged during an AOF rewrite"},
	{"maxmemory-policy", "noeviction", "the server would drop parts of the log when its memory is full"},
}

// examination says which server was found fit, and when.
type examination struct {
	identity string
	at       time.Time
}

// fit examines the server, unless it has passed within checkEvery. With an identity it must be that
// server. A setting that comes and goes between two looks is harmless: what it lost shows after the
// crash that lost it, in another identity and the marks.
func (s *server) fit(ctx context.Context, identity string) error {
	if s.direct {
		return s.fitForDirect(ctx, identity)
	}
	if e := s.passed.Load(); e != nil && time.Since(e.at) < checkEvery && (identity == "" || identity == e.identity) {
		return nil
	}
	began, pipe := time.Now(), s.client.Pipeline()
	info, listeners := pipe.Info(ctx), pipe.PubSubNumSub(ctx, sentinelChannel)
	var settings []*redis.MapStringStringCmd
	for _, w := range wanted {
		settings = append(settings, pipe.ConfigGet(ctx, w.name))
	}
	// When logging in fails, the library says so here, and of no command.
	if _, err := pipe.Exec(ctx); err != nil && info.Val() == "" {
		return s.explain(err)
	}
	facts := factsOf(info.Val())
	if err := unfitRole(facts); err != nil {
		return err
	}
	for i, w := range wanted {
		if set, err := settings[i].Result(); err != nil {
			return s.unverified("its settings cannot be verified", "CONFIG GET", err)
		} else if set[w.name] != w.value {
			return store.Unfitf("%s is %q: %s; set %s %s", w.name, set[w.name], w.why, w.name, w.value)
		}
	}
	found := facts["run_id"] + "/" + facts["master_replid"]
	switch {
	case listeners.Err() != nil:
		return s.unverified("whether a Sentinel watches it cannot be verified", "PUBSUB NUMSUB", listeners.Err())
	case listeners.Val()[sentinelChannel] > 0:
		return store.Unfitf(sentinelReason)
	case identity != "" && identity != found:
		return errors.New("the server was replaced during the check")
	}
	s.passed.Store(&examination{found, began})
	return nil
}

// unverified says what could not be found out because the server declined to tell.
func (s *server) unverified(what, command string, err error) error {
	var answered redis.Error
	if !errors.As(err, &answered) {
		return s.explain(err)
	}
	refuse := store.Unfitf
	if strings.HasPrefix(answered.Error(), "NOPERM") {
		refuse = stores.Deniedf
	}
	return refuse("%s: allow %s, or use another server or store (server reply: %.200s)", what, command, answered.Error())
}

func unfitRole(facts map[string]string) error {
	major, _, _ := strings.Cut(facts["redis_version"], ".")
	version, err := strconv.Atoi(major)
	mode := cmp.Or(facts["redis_mode"], facts["server_mode"]) // Valkey uses the second name
	switch {
	case mode == "sentinel":
		return store.Unfitf("the server is a Sentinel, which holds no data: set the address to a primary that no Sentinel watches")
	case facts["run_id"] == "" || facts["master_replid"] == "":
		return store.Unfitf("the server does not report run_id and master_replid: use Redis 7.0 or newer, without a proxy")
	case mode == "cluster" || facts["cluster_enabled"] == "1":
		return store.Unfitf(clusterReason)
	case err != nil || version < oldestMajor:
		return store.Unfitf("the server has version %q: use Redis %d.0 or newer", facts["redis_version"], oldestMajor)
	case facts["role"] != "master":
		return stores.Deniedf("the server is a replica of %s:%s and may lack acknowledged writes: set the address to the primary",
			facts["master_host"], facts["master_port"])
	case facts["aof_last_write_status"] != "ok":
		return stores.Deniedf("aof_last_write_status is %s: free space on the server's disk", facts["aof_last_write_status"])
	}
	return nil
}

// factsOf reads the reply of INFO.
func factsOf(info string) map[string]string {
	facts := map[string]string{}
	for line := range strings.SplitSeq(info, "\n") {
		if name, value, ok := strings.Cut(strings.TrimSuffix(line, "\r"), ":"); ok {
			facts[name] = value
		}
	}
	return facts
}

var errPermission = stores.Deniedf("the user lacks a permission that the log needs: see the ACL in docs/operate/stores.md")

// errReplica passes when a failover has ended, so a running node waits for that.
var errReplica = stores.Deniedf("the server is a replica: set the address to the primary")

// cures say what the errors of a server mean for us, by their first words.
var cures = map[string]error{
	"OOM":                               errors.New("the server's memory is full: raise maxmemory (docs/operate/stores.md says what a log needs), or move other data elsewhere"),
	"MISCONF":                           errors.New("the server refuses writes because its last RDB snapshot failed: free space on its disk, or set stop-writes-on-bgsave-error no"),
	"NOREPLICAS":                        errors.New("the server refuses writes because fewer than min-replicas-to-write replicas are connected: start them, or set it to 0"),
	"LOADING":                           errors.New("the server is still loading its data: wait"),
	"BUSY ":                             errors.New("another program's script is blocking the server: end it with SCRIPT KILL, or wait"),
	"ERR max number of clients":         errors.New("raise maxclients, or close connections of other programs"),
	"READONLY":                          errReplica,
	"MASTERDOWN":                        errReplica,
	"NOPERM":                            errPermission,
	"ERR The user executing the script": errPermission,
	"ERR ACL failure in script":         errPermission,
	"NOAUTH":                            stores.Deniedf("the server requires a password: set one, and a user name if it has one"),
	"WRONGPASS":                         stores.Deniedf("the server rejected the user name or password: correct them"),
	"ERR AUTH":                          stores.Deniedf("the server has no password, or requires a user name: correct them"),
	"ERR DB index":                      store.Unfitf("the server has fewer databases: choose a smaller number"),
	"ERR unknown command":               store.Unfitf("the server lacks a command: use Redis 7.0 or newer, as a single primary, with no command renamed"),
	"WRONGTYPE":                         store.Unfitf("another program uses this prefix: choose another one"),
	"MOVED":                             store.Unfitf(clusterReason),
	"CLUSTERDOWN":                       store.Unfitf(clusterReason),
	"CROSSSLOT":                         store.Unfitf(clusterReason),
}

// explain says what an error of the library means for us.
func (s *server) explain(err error) error {
	answered, ok := errors.AsType[redis.Error](err)
	if !ok {
		return fmt.Errorf("no answer from %s: %w", s.client.Options().Addr, err)
	}
	if strings.Contains(answered.Error(), "command is not allowed from script") {
		return store.Unfitf("the server forbids INFO in scripts, as Redis Cloud and Redis Enterprise do, so a failover that loses writes "+
			"would go unnoticed: use another Redis or Valkey, PostgreSQL or etcd (server reply: %.200s)", answered.Error())
	}
	for words, cure := range cures {
		if strings.HasPrefix(answered.Error(), words) {
			return fmt.Errorf("%w (server reply: %.200s)", cure, answered.Error())
		}
	}
	return fmt.Errorf("the server answered with an error: %.500s", answered.Error())
}
