package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	// finishWithin is how long running reconciles may finish at a shutdown before their contexts end. A cancelled write could
	// still reach the API server after the successor has caught up.
	finishWithin = 5 * time.Second
	// resignWithin is how long Start waits for the scopes to be released after all runnables have stopped.
	resignWithin = time.Second
)

// errShutdown ends a replica that has no error of its own to report.
var errShutdown = errors.New("the manager is stopping")

// replica is a manager whose runnables follow our election.
type replica struct {
	manager.Manager // starts every runnable at once
	options         Options
	ownsClient      bool
	log             logr.Logger
	informers       *informers
	owned           owned
	leader          leader

	setup sync.RWMutex // held by Build, so that a controller does not start before it is marked as wrapped
	gates []*gate

	started  atomic.Bool
	life     context.Context // ends when the replica must stop, with the reason
	stop     context.CancelCauseFunc
	aborted  chan error    // makes Start return without waiting for anything
	returned chan struct{} // closed when Start returns
}

// NewManager is like [manager.New], but the replicas are elected as o says. Caches, webhooks and runnables that need no election
// run in every replica. Controllers from [Complete] reconcile at the owner, and all other runnables run only at the leader.
//
// The process must exit as soon as the manager's Start method returns. Start returns an error if work outlasts its lease, or if the
// leadership ends while one of those other runnables is running or after the channel of Elected was closed.
//
// If options.LeaderElection is set, a replica campaigns only while it holds that Kubernetes Lease. Use it for one release, to move
// from Kubernetes' election without two leaders.
func NewManager(config *rest.Config, options manager.Options, o Options) (manager.Manager, error) {
	if err := o.validate(); err != nil {
		return nil, fmt.Errorf("controller: %w", err)
	}
	log := options.Logger
	if log.GetSink() == nil {
		log = runtimelog.Log
	}
	m := &replica{options: o, ownsClient: o.Client == nil, log: log.WithName("leadership"), aborted: make(chan error, 1), returned: make(chan struct{})}
	m.life, m.stop = context.WithCancelCause(context.Background())
	m.informers = &informers{life: m.life, log: m.log, limit: cmp.Or(options.Controller.CacheSyncTimeout, defaultCatchUpLimit)}
	m.leader.changed, m.leader.elected = make(chan struct{}), make(chan struct{})
	options.Cache.NewInformer = m.informers.track(options.Cache.NewInformer)
	var err error
	if m.ownsClient {
		if m.options.Client, err = client.New(client.Options{Logger: slog.New(logr.ToSlogHandler(m.log))}); err != nil {
			return nil, fmt.Errorf("controller: %w", err)
		}
	}
	if m.Manager, err = manager.New(config, options); err == nil {
		err = m.Manager.Add(everywhere(m.stopWithRunnables))
	}
	if err != nil {
		m.closeClient()
		return nil, err
	}
	return m, nil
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
	defer close(m.returned)
	defer context.AfterFunc(ctx, func() { m.stop(errShutdown) })()
	stopped, resigned := make(chan error, 1), make(chan struct{})
	go func() { stopped <- m.runInner(context.WithoutCancel(ctx)) }()
	go func() { m.stop(cmp.Or(m.campaign(m.life), errShutdown)); close(resigned) }()
	select {
	case err := <-m.aborted:
		return err
	case err := <-stopped:
		if cause := context.Cause(m.life); !errors.Is(cause, errShutdown) {
			err = fmt.Errorf("controller: %w", cause)
		}
		return cmp.Or(m.awaitResignation(resigned), err)
	}
}

// runInner runs the inner manager until the replica stops and its reconciles have had their time.
func (m *replica) runInner(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer m.stop(errShutdown)
	context.AfterFunc(m.life, func() {
		defer cancel()
		_ = wait.PollUntilContextTimeout(ctx, pollEvery, finishWithin, true, func(context.Context) (bool, error) { return m.owned.idle(), nil })
	})
	return m.Manager.Start(ctx)
}

// awaitResignation closes the client once all scopes are released. A scope whose work is still running stays held, so that only
// the exit of the process or the end of the lease frees it.
func (m *replica) awaitResignation(resigned <-chan struct{}) error {
	select {
	case err := <-m.aborted:
		return err
	case <-resigned:
		m.closeClient()
	case <-time.After(resignWithin):
	}
	return nil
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
