package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	runtimelog "sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/omnirelay/leadership/adapters/client"
)

const (
	// finishWithin is how long the running reconciles of shards may finish at a shutdown before their contexts end. A cancelled
	// write could still reach the API server after the successor has caught up.
	finishWithin = 5 * time.Second
	// resignWithin is how long Start waits for the scopes to be released after all runnables have stopped.
	resignWithin = time.Second
)

// errShutdown ends a replica that has no error of its own to report.
var errShutdown = errors.New("the manager is stopping")

// replica is a manager whose election depends on our scopes.
type replica struct {
	manager.Manager
	options    Options
	settings   manager.Options // as the caller gave them
	timing     timing
	scope, set string // the leader's scope, and the name of the shards
	ownsClient bool
	log        logr.Logger
	informers  *informers
	leader     owned // has one term at most
	shards     owned

	started   atomic.Bool
	declared  chan struct{}  // closed when the leader's scope exists
	campaigns sync.WaitGroup // all that may hold a scope
	watched   atomic.Bool    // the program has called Elected
	quiet     atomic.Bool    // nothing that the manager has started still relies on the leader's scope

	life    context.Context // ends when the replica must stop, with the reason
	stop    context.CancelCauseFunc
	aborted chan error // makes Start return without waiting for anything
}

// NewManager is like [manager.New], but a replica becomes the leader only while it leads a scope. It declares that scope, so a
// vacancy alerts. Without options.LeaderElection and o.Name there is no election, and NewManager is the same as manager.New.
//
// The contexts of reconciles and of the leader's runnables carry the fencing token; see client.TokenOf. Standbys start their
// controllers' sources, unless EnableWarmup is false.
//
// The process must exit as soon as the manager's Start method returns. Start returns an error when the replica stops being the
// leader, and when the work for a shard outlasts its lease. If the lease is being lost, it returns before that lease ends.
func NewManager(config *rest.Config, options manager.Options, o Options) (manager.Manager, error) {
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("controller: %w", err)
	}
	if config == nil || o.Name == "" && !options.LeaderElection { // it refuses a nil config
		return manager.New(config, options)
	}
	m := newReplica(options, o)
	if err := m.open(config); err != nil {
		m.closeClient()
		return nil, fmt.Errorf("controller: %w", err)
	}
	return m, nil
}

func newReplica(options manager.Options, o Options) *replica {
	log := options.Logger
	if log.GetSink() == nil {
		log = runtimelog.Log
	}
	m := &replica{options: o, settings: options, timing: timingOf(options), log: log.WithName("leadership"), declared: make(chan struct{}), aborted: make(chan error, 1)}
	m.life, m.stop = context.WithCancelCause(context.Background())
	m.informers = &informers{life: m.life, log: m.log, limit: cmp.Or(options.Controller.CacheSyncTimeout, defaultCatchUpLimit)}
	if o.Shards > 0 {
		m.shards.shardOf = o.shardOf
	}
	return m
}

// open creates the client and the inner manager.
func (m *replica) open(config *rest.Config) (err error) {
	if m.options.Client == nil {
		ttl := m.timing.lease
		m.options.Client, err = client.New(client.Options{
			TTL: ttl, RaiseTTL: m.settings.LeaseDuration == nil, Logger: slog.New(logr.ToSlogHandler(m.log)),
			Margin: ttl / 5, // the time that controller-runtime's defaults leave a process to exit
		})
		if m.ownsClient = err == nil; err != nil {
			return err
		}
	}
	l, options := &lock{replica: m}, m.settings
	options.LeaderElection, options.LeaderElectionResourceLockInterface = true, l
	options.LeaderElectionID = cmp.Or(options.LeaderElectionID, m.options.Name) // it labels the gauge
	options.Controller.EnableWarmup = cmp.Or(options.Controller.EnableWarmup, new(true))
	options.Cache.NewInformer = m.informers.track(options.Cache.NewInformer)
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return singleAttempt{next} })
	if m.Manager, err = manager.New(config, options); err != nil {
		return err
	}
	if l.Interface, err = m.newLease(); err != nil {
		return err
	}
	if m.scope, m.set, err = m.options.names(l.Describe()); err != nil {
		return err
	}
	return m.Manager.Add(runnable{start: m.stopWithRunnables})
}

// stopWithRunnables ends the campaign as soon as the inner manager begins to stop, as it does when a runnable fails.
func (m *replica) stopWithRunnables(ctx context.Context) error {
	<-ctx.Done()
	m.stop(errShutdown)
	return nil
}

// Start runs the manager and campaigns, until ctx ends or the process must exit.
func (m *replica) Start(ctx context.Context) error {
	if m.started.Swap(true) {
		return errors.New("controller: the manager was already started")
	}
	defer context.AfterFunc(ctx, func() { m.stop(errShutdown) })()
	m.campaigns.Go(func() {
		if err := m.campaign(m.life); err != nil {
			m.stop(err)
		}
	})
	stopped, resigned := make(chan error, 1), make(chan struct{})
	go func() {
		stopped <- m.runInner(context.WithoutCancel(ctx))
		m.resign()
		close(resigned)
	}()
	var err error
	select {
	case err := <-m.aborted:
		return err
	case err = <-stopped:
	}
	select {
	case err := <-m.aborted:
		return err
	case <-resigned:
	case <-time.After(resignWithin): // only the exit of the process, or the end of its work or lease, frees the scopes
	}
	if cause := context.Cause(m.life); !errors.Is(cause, errShutdown) {
		return fmt.Errorf("controller: %w", cause)
	}
	return err
}

// runInner runs the inner manager until the replica stops and the reconciles of its shards have had their time.
func (m *replica) runInner(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer m.stop(errShutdown)
	context.AfterFunc(m.life, func() {
		defer cancel()
		_ = wait.PollUntilContextTimeout(ctx, pollEvery, finishWithin, true, func(context.Context) (bool, error) { return m.shards.idle(), nil })
		m.shards.cut(context.Canceled)
	})
	return m.Manager.Start(ctx)
}

// Elected returns a channel that is closed when this replica leads. The manager cannot stop the work that its readers start, so
// the scope then stays held after Start, as a Lease would: for LeaseDuration, unless LeaderElectionReleaseOnCancel is set.
func (m *replica) Elected() <-chan struct{} {
	m.watched.Store(true)
	return m.Manager.Elected()
}

// resign releases the scopes once their work has ended, and closes the client.
func (m *replica) resign() {
	if m.watched.Load() && !m.settings.LeaderElectionReleaseOnCancel && m.leader.of(0) != nil {
		select {
		case <-time.After(m.timing.lease):
		case <-m.options.Client.Closing():
		}
	}
	m.quiet.Store(true)
	m.campaigns.Wait()
	m.closeClient()
}

func (m *replica) closeClient() {
	if m.ownsClient {
		m.options.Client.Close()
	}
}

// abort makes Start return err at once.
func (m *replica) abort(err error) {
	select {
	case m.aborted <- fmt.Errorf("controller: %w", err):
	default:
	}
	m.stop(err)
}
