package etcd

import (
	"cmp"
	"context"
	"os"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// noticeCell is written by each change that asks for a notification. No look includes it.
const noticeCell = "w"

// OpenDirect opens the log of a registry in direct mode. What the URL leaves out comes from etcdctl's variables.
func OpenDirect(ctx context.Context, d stores.DirectOptions) (*stores.Log, error) {
	u, err := storeurl.Parse(d.URL)
	if err != nil {
		return nil, store.Unfitf("%v", err)
	}
	monotonic, clocksErr := u.TakeClocks()
	user, password, _ := strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
	login, loginErr := u.Login("etcd", storeurl.Login{
		Password: cmp.Or(os.Getenv("ETCDCTL_PASSWORD"), password),
		CA:       os.Getenv("ETCDCTL_CACERT"), Cert: os.Getenv("ETCDCTL_CERT"), Key: os.Getenv("ETCDCTL_KEY"),
	})
	addresses, err := u.Addresses(2379)
	if err := cmp.Or(clocksErr, loginErr, err); err != nil {
		return nil, store.Unfitf("%v", err)
	}
	if u.Path != "" {
		return nil, store.Unfitf("an etcd URL has no path; to choose where the keys are stored, add ?prefix=/%s", u.Path)
	}
	credentials, err := stores.Reread(login.Read)
	if err != nil {
		return nil, err
	}
	o := Options{
		Prefix:   strings.TrimSuffix(cmp.Or(u.Query.Get("prefix"), "/leadership-direct"), "/") + "/",
		Username: cmp.Or(u.User, user), Credentials: credentials, ClusterID: store.DirectCluster, Logger: d.Logger, monotonic: monotonic,
	}
	for _, address := range addresses {
		o.Endpoints = append(o.Endpoints, strings.Replace(u.Scheme, "etcd", "http", 1)+"://"+address)
	}
	return Open(ctx, o)
}

// MonotonicOnly tells [stores.Open] what the URL says about clocks.
func (s *server) MonotonicOnly() bool { return s.options.monotonic }

// Watch serves [stores.Log.Watch].
func (s *server) Watch(ctx context.Context, changed func()) {
	for again := true; again; again = backoff.Sleep(ctx, backoff.Jitter(time.Second)) {
		s.watchMember(ctx, changed)
	}
}

// watchMember returns when the watch breaks. The calls on the log report why.
func (s *server) watchMember(ctx context.Context, changed func()) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(s.withToken(ctx)))
	defer cancel()
	endpoints := s.options.Endpoints
	c, err := s.connection(endpoints[s.member.Load()%uint32(len(endpoints))])
	if err != nil {
		return
	}
	stream, err := pb.NewWatchClient(c.ClientConn).Watch(ctx)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(s.cellKey(noticeCell))}}
	if err != nil || stream.Send(&pb.WatchRequest{RequestUnion: create}) != nil {
		return
	}
	for {
		answer, err := stream.Recv()
		if err != nil || answer.Canceled {
			return
		}
		if len(answer.Events) != 1 || string(answer.Events[0].Kv.Value) != s.name {
			changed()
		}
	}
}
