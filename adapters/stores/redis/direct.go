package redis

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/base/storeurl"
)

// OpenDirect opens the log of a registry in direct mode. That mode survives lost writes, so the server needs no
// append-only file. A password that the URL leaves out comes from REDISCLI_AUTH.
func OpenDirect(ctx context.Context, d stores.DirectOptions) (*stores.Log, error) {
	u, err := storeurl.Parse(d.URL)
	if err != nil {
		return nil, store.Unfitf("%v", err)
	}
	login, loginErr := u.Login("redis", storeurl.Login{Password: os.Getenv("REDISCLI_AUTH")})
	addresses, err := u.Addresses(6379)
	if err := cmp.Or(loginErr, err); err != nil {
		return nil, store.Unfitf("%v", err)
	}
	db, err := strconv.ParseUint(cmp.Or(u.Path, "0"), 10, 16)
	if err != nil || len(addresses) > 1 {
		return nil, store.Unfitf("a Redis URL names one primary and the number of a database, as in redis://HOST:6379/0")
	}
	credentials, err := stores.Reread(login.Read)
	if err != nil {
		return nil, err
	}
	return Open(ctx, Options{
		Address: addresses[0], Username: u.User, Credentials: credentials, DB: int(db),
		Prefix: cmp.Or(u.Query.Get("prefix"), "/leadership-direct/"), ClusterID: store.DirectCluster,
	})
}

// fitForDirect examines each server once. It needs only INFO, because managed services withhold CONFIG.
func (s *server) fitForDirect(ctx context.Context, identity string) error {
	if e := s.passed.Load(); e != nil && (identity == "" || identity == e.identity) {
		return nil
	}
	info, err := s.client.Info(ctx).Result()
	if err != nil {
		return s.explain(err)
	}
	facts := factsOf(info)
	facts["aof_last_write_status"] = cmp.Or(facts["aof_last_write_status"], "ok")
	if err := unfitRole(facts); err != nil {
		return err
	}
	if policy := facts["maxmemory_policy"]; strings.HasPrefix(policy, "allkeys") {
		return store.Unfitf("maxmemory-policy is %q: the server would drop parts of the registry; use noeviction or a volatile policy", policy)
	}
	s.passed.Store(&examination{identity: facts["run_id"] + "/" + facts["master_replid"]})
	return nil
}

// channel carries the notifications. All databases of a server share their channels.
func (s *server) channel() string { return fmt.Sprint(s.keys[0], "/", s.client.Options().DB) }

// Watch serves [stores.Log.Watch].
func (s *server) Watch(ctx context.Context, changed func()) {
	subscription := s.client.Subscribe(ctx, s.channel())
	context.AfterFunc(ctx, func() { _ = subscription.Close() })
	for range subscription.ChannelWithSubscriptions() {
		changed()
	}
}
