// Package etcd stores the log in an etcd cluster, version 3.4 or later. A read sees one revision, and a write is a
// transaction on the revision of the head. It uses etcd's leases only for the countdowns of direct mode.
//
// Every write leaves an older revision behind, so etcd must be compacted, by --auto-compaction-retention or by an
// operator. Do not set --unsafe-no-fsync.
package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/network/spare"
	"github.com/omnirelay/leadership/internal/storage/oldlayout"
)

// Options say where the log lies and how it is reached. adapters/config checks them.
type Options struct {
	Endpoints          []string     // URLs of members, all http or all https
	Prefix             string       // of every key, with a slash at its end; nothing else may lie below it
	Username, Password string       // both empty: no user is named
	TLS                *tls.Config  // for https; nil: the system's authorities, no certificate
	ClusterID          string       // of the registry
	Logger             *slog.Logger // nil: nothing is logged

	// Credentials, if not nil, replaces Password and TLS, so that they can be rotated while the log is open.
	Credentials stores.Credentials

	monotonic bool // see [store.Client.MonotonicOnly]
}

// Open is stores.Open for what lies below a prefix of an etcd cluster.
func Open(ctx context.Context, o Options) (*stores.Log, error) {
	s := newServer(o)
	s.contact = overtime.From(ctx)
	log, err := stores.Open(ctx, spare.New(s), o.ClusterID, s.checkPrefix, s.checkMembers)
	if err == nil {
		s.background.Go(func() { s.watchCompaction(s.life, 0) })
	}
	return log, err
}

// oldKeys are where release 0.1 kept its keys below the prefix. An import leaves them in place.
var oldKeys = []string{"attest/", "audit/", "chunk/", "entry/", "head/", "jump/"}

// checkPrefix refuses keys that are not part of this log.
func (s *server) checkPrefix(ctx context.Context) error {
	first := func(from, to string) clientv3.Op {
		return clientv3.OpGet(from, clientv3.WithRange(to), clientv3.WithLimit(1), clientv3.WithKeysOnly())
	}
	below := func(prefix string) [2]string { return [2]string{prefix, clientv3.GetPrefixRangeEnd(prefix)} }
	known := [][2]string{{s.headKey(), s.headKey() + "\x00"}}
	for _, name := range oldKeys {
		known = append(known, below(s.options.Prefix+name))
	}
	var ops []clientv3.Op
	for _, keys := range known {
		ops = append(ops, first(keys[0], keys[1]))
	}
	from, end := s.options.Prefix, clientv3.GetPrefixRangeEnd(s.options.Prefix)
	known = append(known, below(s.cellKey("")), [2]string{end, end})
	slices.SortFunc(known, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	for _, keys := range known {
		ops, from = append(ops, first(from, keys[0])), keys[1]
	}
	got, err := s.look(ctx, ops...)
	if err != nil {
		return s.explain(err)
	}
	found := func(r *pb.ResponseOp) bool { return len(r.GetResponseRange().Kvs) > 0 }
	head, old, others := got.Responses[0], got.Responses[1:1+len(oldKeys)], got.Responses[1+len(oldKeys):]
	if !found(head) && slices.ContainsFunc(old, found) {
		return oldlayout.Refusal("prefix", s.options.Prefix)
	}
	if i := slices.IndexFunc(others, found); i >= 0 {
		return store.Unfitf("key %s was written by another program or a newer leaderd: use that leaderd, or choose an unused prefix for a new cluster",
			others[i].GetResponseRange().Kvs[0].Key)
	}
	return nil
}

// checkMembers asks each member for its version and cluster. One that does not answer is passed over:
// the cluster is there for that.
func (s *server) checkMembers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(s.withToken(ctx), deadAfter)
	defer cancel()
	found := make([]*pb.StatusResponse, len(s.options.Endpoints))
	var asked sync.WaitGroup
	for i, endpoint := range s.options.Endpoints {
		asked.Go(func() {
			c, err := s.connection(endpoint)
			if err == nil {
				found[i], err = pb.NewMaintenanceClient(c.ClientConn).Status(ctx, &pb.StatusRequest{})
			}
			if err == nil && s.options.ClusterID == store.DirectCluster { // every cron job and exit report would wait for a silent member
				time.AfterFunc(othersWithin, cancel)
			}
			if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
				s.options.Logger.Warn("an etcd member did not answer the status request", "endpoint", endpoint, "error", err)
			}
		})
	}
	asked.Wait()
	return s.judgeMembers(found)
}

// judgeMembers takes what each endpoint said, nil: nothing.
func (s *server) judgeMembers(found []*pb.StatusResponse) (err error) {
	first := slices.IndexFunc(found, func(r *pb.StatusResponse) bool { return r != nil })
	for i, endpoint := range s.options.Endpoints {
		if reason := unfitVersion(found[i].GetVersion()); reason != "" {
			err = errors.Join(err, store.Unfitf("%s: %s", endpoint, reason))
		}
		if found[i] != nil && found[i].Header.ClusterId != found[first].Header.ClusterId {
			err = errors.Join(err, store.Unfitf("%s and %s belong to different etcd clusters: list endpoints of one cluster", endpoint, s.options.Endpoints[first]))
		}
	}
	return err
}

// unfitVersion says why a server must not be used. One whose version cannot be read
// may be.
func unfitVersion(version string) string {
	var major, minor, patch int
	if n, err := fmt.Sscanf(version, "%d.%d.%d", &major, &minor, &patch); n < 3 && err != nil {
		return ""
	}
	switch {
	case major < 3 || major == 3 && minor < 4:
		return fmt.Sprintf("etcd %s is too old: use 3.4 or later", version)
	case major == 3 && minor == 5 && patch < 3:
		return fmt.Sprintf("etcd %s can lose acknowledged writes when it is killed: use 3.5.3 or later", version)
	}
	return ""
}

// explain says what is wrong and what would be right.
func (s *server) explain(err error) error {
	o := &s.options
	switch {
	case is(err, rpctypes.ErrNoSpace):
		return errors.New("etcd is out of space and rejects writes: compact it (etcdctl compact), reclaim the space (etcdctl defrag), " +
			"or raise --quota-backend-bytes; then clear the alarm (etcdctl alarm disarm). Set --auto-compaction-retention to prevent this")
	case is(err, rpctypes.ErrPermissionDenied):
		return stores.Deniedf("etcd denies user %q: give its role readwrite on the prefix %s (etcdctl role grant-permission ROLE --prefix=true readwrite %[2]s)", o.Username, o.Prefix)
	case o.ClusterID == store.DirectCluster && is(err, rpctypes.ErrAuthFailed, rpctypes.ErrUserEmpty):
		return stores.Deniedf("etcd refuses the login of user %q: name the user in the URL, and set ETCDCTL_PASSWORD or password_file", o.Username)
	case is(err, rpctypes.ErrAuthFailed):
		return stores.Deniedf("etcd does not accept the password of user %q: correct Username and Password", o.Username)
	case is(err, rpctypes.ErrUserEmpty):
		return stores.Deniedf("etcd requires authentication: set Username and Password, or TLS with a client certificate")
	case is(err, rpctypes.ErrCorrupt):
		return stores.Deniedf("etcd's members disagree about their data (alarm CORRUPT): restore the corrupt member from the others")
	case is(err, rpctypes.ErrRequestTooLarge, rpctypes.ErrTooManyOps):
		return store.Unfitf("etcd's limits are below its defaults (%v): --max-request-bytes must be at least 1572864 and --max-txn-ops 128", err)
	case is(err, context.DeadlineExceeded, context.Canceled):
		return fmt.Errorf("etcd did not answer in time (%w)", err)
	case status.Code(err) == codes.Unavailable && strings.HasPrefix(o.Endpoints[0], "https:"):
		// The alert of a server that wants a certificate is lost more often than not.
		return fmt.Errorf("etcd: %w; if etcd is listening there, check that TLS has etcd's CA, and a client certificate if etcd requires one", err)
	}
	return fmt.Errorf("etcd: %w", err)
}

func is(err error, oneOf ...error) bool {
	return slices.ContainsFunc(oneOf, func(e error) bool { return errors.Is(err, e) })
}

func codeOf(err error) codes.Code {
	var e rpctypes.EtcdError
	if errors.As(err, &e) {
		return e.Code()
	}
	return status.Code(err)
}
