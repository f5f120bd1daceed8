package controller

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

const (
	// defaultCatchUpLimit is controller-runtime's default for CacheSyncTimeout.
	defaultCatchUpLimit = 2 * time.Minute
	// maxLists is how many informers are compared with the API server at a time.
	maxLists = 16
)

type newInformerFunc = func(cache.ListerWatcher, runtime.Object, time.Duration, cache.Indexers) cache.SharedIndexInformer

// informers knows every informer of the manager's cache: one for each kind, form and namespace.
type informers struct {
	life  context.Context
	log   logr.Logger
	limit time.Duration // for one round

	mu       sync.Mutex
	all      []*informer
	next     *round // has not begun, so it can serve further callers
	checking bool
}

// round is one check of all informers.
type round struct {
	done chan struct{}
	err  error
}

// track returns a constructor of informers that records each one, with the lister that has its namespace and selectors.
func (is *informers) track(construct newInformerFunc) newInformerFunc {
	if construct == nil {
		construct = cache.NewSharedIndexInformer
	}
	return func(lw cache.ListerWatcher, example runtime.Object, resync time.Duration, indexers cache.Indexers) cache.SharedIndexInformer {
		source := cache.ToListerWatcherWithContext(lw)
		shared := construct(startFresh(source), example, resync, indexers)
		is.mu.Lock()
		defer is.mu.Unlock()
		is.all = append(is.all, &informer{shared, source, kindOf(example)})
		return shared
	}
}

// startFresh makes an informer's first list a consistent read. By default it may be arbitrarily stale, so an informer that starts
// during a term could miss the predecessor's writes.
func startFresh(source cache.ListerWatcherWithContext) cache.ListerWatcher {
	return &cache.ListWatch{
		WatchFuncWithContext: source.WatchWithContext,
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			if o.ResourceVersion == "0" {
				o.ResourceVersion = ""
			}
			return source.ListWithContext(ctx, o)
		},
	}
}

func kindOf(example runtime.Object) string {
	if kind := example.GetObjectKind().GroupVersionKind().Kind; kind != "" {
		return kind
	}
	return fmt.Sprintf("%T", example)
}

func (is *informers) running() []*informer {
	is.mu.Lock()
	defer is.mu.Unlock()
	is.all = slices.DeleteFunc(is.all, (*informer).IsStopped)
	return slices.Clone(is.all)
}

// has reports whether an object of any kind is cached under the name of a request.
func (is *informers) has(r reconcile.Request) bool {
	key := cache.NewObjectName(r.Namespace, r.Name).String()
	is.mu.Lock()
	defer is.mu.Unlock()
	return slices.ContainsFunc(is.all, func(i *informer) bool {
		_, found, _ := i.GetStore().GetByKey(key) // a store in memory returns no error
		return found
	})
}

// catchUp returns when every informer has all that the API server had stored at the time of the call. Concurrent calls share a
// round, and rounds do not overlap, so gaining many shards costs few lists.
func (is *informers) catchUp(ctx context.Context) error {
	r := is.join()
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (is *informers) join() *round {
	is.mu.Lock()
	defer is.mu.Unlock()
	if is.next == nil {
		is.next = &round{done: make(chan struct{})}
	}
	if !is.checking {
		is.checking = true
		go is.runRounds()
	}
	return is.next
}

func (is *informers) runRounds() {
	for r := is.takeRound(); r != nil; r = is.takeRound() {
		r.err = is.check()
		close(r.done)
	}
}

func (is *informers) takeRound() *round {
	is.mu.Lock()
	defer is.mu.Unlock()
	r := is.next
	is.next, is.checking = nil, r != nil
	return r
}

func (is *informers) check() error {
	ctx, cancel := context.WithTimeout(is.life, is.limit)
	defer cancel()
	var all errgroup.Group
	all.SetLimit(maxLists)
	for _, i := range is.running() {
		all.Go(func() error {
			if err := i.catchUp(ctx, is.log); err != nil {
				return fmt.Errorf("the cache of %s has not caught up with the API server within %v: %w", i.kind, is.limit, err)
			}
			return nil
		})
	}
	return all.Wait()
}
