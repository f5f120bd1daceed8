package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

// tuned is for a network as fast as this machine's own: etcd is made for round trips of 100 ms and less.
var tuned = []string{"--heartbeat-interval=10", "--election-timeout=100"}

type etcdCluster struct {
	processes []*process
	endpoints []string
	clients   []*clientv3.Client // one for each server
}

func startEtcd(program, dir string, at sites, args ...string) cluster {
	e := &etcdCluster{}
	var peers, all []string
	for i := range 3 {
		peers = append(peers, "http://"+at[i].address())
		all = append(all, fmt.Sprintf("n%d=%s", i, peers[i]))
		e.endpoints = append(e.endpoints, at[i].address())
	}
	for i, endpoint := range e.endpoints {
		name := fmt.Sprintf("n%d", i)
		p := &process{name: name, log: filepath.Join(dir, name+".log"), command: at[i].inside(append([]string{program, "--name=" + name, "--data-dir=" + filepath.Join(dir, name),
			"--listen-peer-urls=" + peers[i], "--initial-advertise-peer-urls=" + peers[i], "--listen-client-urls=http://" + endpoint, "--advertise-client-urls=http://" + endpoint,
			"--initial-cluster=" + strings.Join(all, ","), "--log-level=warn"}, args...)...)}
		p.start()
		e.processes = append(e.processes, p)
		e.clients = append(e.clients, newEtcdClient(endpoint))
	}
	e.awaitReady()
	return e
}

// newEtcdClient has the timeouts of etcdctl. Without them a watch at a host that is gone hangs for
// many minutes; gRPC makes 10 s of the first.
func newEtcdClient(endpoints ...string) *clientv3.Client {
	return value(clientv3.New(clientv3.Config{
		Endpoints: endpoints, Logger: zap.NewNop(),
		DialTimeout: 2 * time.Second, DialKeepAliveTime: 2 * time.Second, DialKeepAliveTimeout: 6 * time.Second,
	}))
}

// retried calls f until it succeeds, with growing and jittered pauses, as leaderd's SDK does by itself.
func retried[T any](f func() (T, error)) T {
	end := time.Now().Add(crowdPatience)
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		if v, err := f(); err == nil || time.Now().After(end) {
			return value(v, err)
		}
		time.Sleep(pause/2 + rand.N(pause/2))
	}
}

func (e *etcdCluster) servers() []*process { return e.processes }

func (e *etcdCluster) awaitReady() {
	for i, c := range e.clients {
		await("an answer of "+e.processes[i].name, func() bool {
			e.processes[i].mustRun()
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			_, err := c.Get(ctx, "ready")
			return err == nil
		})
	}
}

func (e *etcdCluster) registrar() (at int) {
	await("a leader that all of etcd name", func() bool {
		index, leaders := map[uint64]int{}, map[uint64]bool{}
		for i, c := range e.clients {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			s, err := c.Status(ctx, e.endpoints[i])
			if err != nil {
				return false
			}
			index[s.Header.MemberId] = i
			leaders[s.Leader] = true
			at = index[s.Leader]
		}
		for id := range leaders {
			at = index[id]
		}
		return len(leaders) == 1 && !leaders[0]
	})
	return at
}

func (e *etcdCluster) command(ctx context.Context, server int) error {
	_, err := e.clients[server].Put(ctx, "command", "done")
	return err
}

func (e *etcdCluster) pass(id string, ttl time.Duration) pass {
	return pass{System: "etcd", Endpoints: e.endpoints, ID: id, TTL: ttl}
}

func (*etcdCluster) declare(string, int) {} // a scope of etcd's is a name
func (*etcdCluster) retire([]string)     {}

type etcdMember struct {
	pass   pass
	client *clientv3.Client

	mu      sync.Mutex
	session *concurrency.Session
}

func joinEtcd(p pass) member {
	m := &etcdMember{pass: p, client: newEtcdClient(p.Endpoints...)}
	retried(m.live)
	return m
}

// live is the session, another when that was lost.
func (m *etcdMember) live() (*concurrency.Session, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.session != nil {
		select {
		case <-m.session.Done():
		default:
			return m.session, nil
		}
	}
	ctx, cancel := context.WithTimeout(m.client.Ctx(), 10*time.Second)
	defer cancel()
	ttl := int(m.pass.TTL / time.Second)
	lease, err := m.client.Grant(ctx, int64(ttl))
	if err != nil {
		return nil, err
	}
	session, err := concurrency.NewSession(m.client, concurrency.WithLease(lease.ID), concurrency.WithTTL(ttl))
	if err != nil {
		return nil, err
	}
	m.session = session
	return session, nil
}

func (m *etcdMember) close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = m.session.Close() // a cluster that is gone needs not to be told
	_ = m.client.Close()
}

func (m *etcdMember) stand(prefix string, a acts) *standing {
	ctx, cancel := context.WithCancel(m.client.Ctx())
	n := len(a)
	s := &standing{acts: a}
	led := make([]*concurrency.Election, n)
	resigned := make([]bool, n)
	// Who asks for thousands of scopes at once loses the session meanwhile: no more than 64 at a
	// time, save those that wait for a predecessor.
	asking := make(chan struct{}, 64)
	campaign := func(i int) {
		asking <- struct{}{}
		asked := sync.OnceFunc(func() { <-asking })
		defer asked()
		defer time.AfterFunc(20*time.Millisecond, asked).Stop()
		for ; ctx.Err() == nil; time.Sleep(2 * time.Millisecond) {
			session, err := m.live()
			if err != nil {
				continue
			}
			e := concurrency.NewElection(session, scopeOf(prefix, i, n))
			if e.Campaign(ctx, m.pass.ID) == nil {
				led[i] = e
				s.watch(ctx, session)
				a.began(i)
				return
			}
		}
	}
	var campaigns sync.WaitGroup
	for i := range n {
		campaigns.Go(func() { campaign(i) })
	}
	s.resign = func(i int) { m.resign(led[i]); led[i], resigned[i] = nil, true }
	s.again = func() {
		for i := range n {
			if resigned[i] {
				resigned[i] = false
				campaigns.Go(func() { campaign(i) })
			}
		}
		await("candidates of etcd", func() bool {
			r := value(m.client.Get(ctx, prefix+"/", clientv3.WithPrefix(), clientv3.WithCountOnly()))
			return r.Count >= int64(2*n)
		})
	}
	s.withdraw = func() {
		cancel()
		campaigns.Wait()
		each(n, 64, func(i int) {
			if led[i] != nil {
				m.resign(led[i])
			}
		})
	}
	return s
}

// watch counts a leadership that ends since the session was lost.
func (s *standing) watch(ctx context.Context, session *concurrency.Session) {
	go func() {
		select {
		case <-session.Done():
			s.deposed.Add(1)
		case <-ctx.Done():
		}
	}()
}

// resign asks again after 300 ms: a call that reached a server without a leader hangs for seconds.
func (m *etcdMember) resign(e *concurrency.Election) {
	key, revision := e.Key(), e.Rev()
	for m.client.Ctx().Err() == nil {
		ctx, cancel := context.WithTimeout(m.client.Ctx(), 300*time.Millisecond)
		err := e.Resign(ctx)
		cancel()
		if err == nil {
			return
		}
		if session, err := m.live(); err == nil {
			e = concurrency.ResumeElection(session, "", key, revision) // an error makes it forget its key
		}
	}
}

func (*etcdCluster) newcomers(members []member, prefix string, a acts) func(int) {
	return func(i int) { members[i%len(members)].stand(scopeOf(prefix, i, len(a)), a[i:i+1]) }
}

// inherit has each stand for a share: who waits for a scope of etcd's is a key there.
func (*etcdCluster) inherit(members []member, prefix string, a acts) {
	for i := range a {
		members[i%len(members)].stand(scopeOf(prefix, i, len(a)), a[i:i+1])
	}
}

func (e *etcdCluster) subscribe(ctx context.Context, n int, told chan<- string) {
	c := newEtcdClient(e.endpoints...)
	context.AfterFunc(ctx, func() { _ = c.Close() })
	each(n, n, func(int) {
		changes := c.Watch(ctx, subscribed, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		next("a watch", changes) // it stands
		go func() {
			for r := range changes {
				for _, event := range r.Events { // nobody resigns: all are keys of candidates
					scope, _, _ := strings.Cut(string(event.Kv.Key), "/")
					told <- scope
				}
			}
		}()
	})
}
