package controller

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"time"

	"github.com/go-logr/logr"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"
)

// A consistent list has the resource version of the whole store. An informer reaches that version only with its next event, or with
// a bookmark about a minute later. An informer whose objects do not change is therefore compared with the list, object by object.
//
// That comparison cannot see an object that was both created and deleted while the informer lagged, if nothing else changed
// afterwards. Such an object appears in the cache briefly, and its deletion follows.

const (
	// pageSize limits the memory that a comparison needs.
	pageSize = 1000
	// patience is how long a kind that is refused, or cannot be compared, is waited for.
	patience = 3 * time.Second
)

var (
	comparePauses = wait.Backoff{Duration: time.Millisecond, Factor: 1.5, Cap: 100 * time.Millisecond, Steps: math.MaxInt}
	listPauses    = wait.Backoff{Duration: 100 * time.Millisecond, Factor: 2, Jitter: 0.5, Cap: time.Second, Steps: math.MaxInt}
)

type informer struct {
	cache.SharedIndexInformer
	lister cache.ListerWithContext
	kind   string
}

// snapshot is the state of an informer's objects in the API server.
type snapshot struct {
	version  string
	versions map[cache.ObjectName]string // incomplete if the informer has reached version
}

// catchUp returns when the informer has all that the API server had stored at the time of the call. One broken kind must not stop
// the controllers of all others, so it gives up on a kind that the server refuses, or that cannot be compared.
func (i *informer) catchUp(ctx context.Context, log logr.Logger) error {
	began := time.Now()
	return listPauses.DelayFunc().Until(ctx, true, true, func(ctx context.Context) (bool, error) {
		s, err := i.list(ctx)
		_, refused := errors.AsType[*apierrors.StatusError](err)
		switch {
		case err == nil:
			return true, i.await(ctx, s, log)
		case apierrors.IsNotFound(err), apierrors.IsForbidden(err), refused && time.Since(began) > patience:
			log.Error(err, "cannot list a cached kind; going on without waiting for it", "kind", i.kind)
			return true, nil
		case ctx.Err() == nil:
			log.Error(err, "cannot list a cached kind; retrying", "kind", i.kind)
		}
		return i.IsStopped(), nil
	})
}

// await returns when the informer has reached a snapshot.
func (i *informer) await(ctx context.Context, s snapshot, log logr.Logger) error {
	began := time.Now()
	return comparePauses.DelayFunc().Until(ctx, true, true, func(context.Context) (bool, error) {
		if !i.HasSynced() {
			return i.IsStopped(), nil
		}
		reached, err := i.reached(s.version)
		if reached || i.IsStopped() {
			return true, nil
		}
		equal, unversioned := i.equals(s)
		if err = cmp.Or(err, unversioned); !equal && err != nil && time.Since(began) > patience {
			log.Error(err, "cannot compare a cached kind with the API server; going on without waiting for it", "kind", i.kind)
			return true, nil
		}
		return equal, nil
	})
}

// list reads a snapshot, and stops early if the informer reaches its version.
func (i *informer) list(ctx context.Context) (snapshot, error) {
	s := snapshot{versions: map[cache.ObjectName]string{}}
	for o := (metav1.ListOptions{Limit: pageSize}); ; {
		page, err := i.lister.ListWithContext(context.WithValue(ctx, singleAttempt{}, true), o)
		if err != nil {
			return s, err
		}
		o.Continue, err = s.add(page)
		if reached, _ := i.reached(s.version); err != nil || o.Continue == "" || reached {
			return s, err
		}
	}
}

// singleAttempt is a transport, and the key that marks a context for it. It removes Retry-After from the answers to marked requests.
// client-go would otherwise repeat a refused list for minutes, which looks like a slow one.
type singleAttempt struct{ next http.RoundTripper }

func (t singleAttempt) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(r)
	if err == nil && r.Context().Value(singleAttempt{}) != nil {
		response.Header.Del("Retry-After")
	}
	return response, err
}

// WrappedRoundTripper lets client-go find the TLS configuration and close idle connections.
func (t singleAttempt) WrappedRoundTripper() http.RoundTripper { return t.next }

// add records a page, and returns the token for the next one.
func (s *snapshot) add(page runtime.Object) (next string, _ error) {
	list, err := meta.ListAccessor(page)
	if err != nil {
		return "", err
	}
	s.version = list.GetResourceVersion()
	return list.GetContinue(), meta.EachListItem(page, func(item runtime.Object) error {
		object, err := meta.Accessor(item)
		if err == nil {
			s.versions[cache.MetaObjectToName(object)] = object.GetResourceVersion()
		}
		return err
	})
}

// reached returns an error if the versions are not numbers, which an aggregated API server may choose.
func (i *informer) reached(version string) (bool, error) {
	order, err := resourceversion.CompareResourceVersion(i.GetStore().LastStoreSyncResourceVersion(), version)
	return err == nil && order >= 0, err
}

// equals returns an error if the cached objects have no versions, as after a transform that removes them.
func (i *informer) equals(s snapshot) (bool, error) {
	items := i.GetStore().List()
	for _, item := range items {
		object, err := meta.Accessor(item)
		if err == nil && object.GetResourceVersion() == "" {
			err = errors.New("a cached object has no resourceVersion")
		}
		if err != nil || s.versions[cache.MetaObjectToName(object)] != object.GetResourceVersion() {
			return false, err
		}
	}
	return len(items) == len(s.versions), nil
}
