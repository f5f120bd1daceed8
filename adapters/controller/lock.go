package controller

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/omnirelay/leadership/adapters/client"
)

type record = resourcelock.LeaderElectionRecord

// lock is the manager's Lease, as its elector sees it. A replica takes the Lease only while it leads the scope, and writes its
// holder as IDENTITY@SCOPE:CLUSTER:FENCE. A later leader of that scope knows that such a holder has stopped, and takes the Lease at
// once. For any other holder, the elector waits as usual.
//
// The elector makes one call at a time, and sets no deadline before it leads. Create and Update can therefore wait for the scope.
type lock struct {
	resourcelock.Interface
	replica *replica

	shown []byte          // the record on which the elector decides, unless its holder was hidden
	rival string          // a holder that names the scope, but that we do not succeed
	led   context.Context // nil until the Lease is taken
	taken record
}

// Get hides a holder that leads our scope, so that the elector calls Update, which campaigns.
func (l *lock) Get(ctx context.Context) (*record, []byte, error) {
	r, raw, err := l.Interface.Get(ctx)
	if l.shown = nil; err != nil {
		return nil, nil, err
	}
	switch holder := r.HolderIdentity; {
	case l.led != nil && holder == l.taken.HolderIdentity:
		r.HolderIdentity = l.Identity()
	case l.led == nil && holder != l.rival && strings.Contains(holder, "@"+l.replica.scope+":"):
		r.HolderIdentity = ""
	default:
		l.shown = raw
	}
	return r, raw, nil
}

func (l *lock) Create(ctx context.Context, r record) error {
	return l.write(ctx, r, l.Interface.Create)
}
func (l *lock) Update(ctx context.Context, r record) error {
	return l.write(ctx, r, l.Interface.Update)
}

func (l *lock) write(ctx context.Context, r record, store func(context.Context, record) error) error {
	if l.led == nil {
		return l.acquire(r)
	}
	if err := client.Leading(l.led); err != nil {
		return err // the Lease may be the successor's
	}
	if r.HolderIdentity != "" { // a release has no holder
		r.HolderIdentity, r.AcquireTime, r.LeaderTransitions = l.taken.HolderIdentity, l.taken.AcquireTime, l.taken.LeaderTransitions
	}
	return store(ctx, r)
}

// acquire returns nil when the replica has the scope and the Lease. Otherwise it has neither: it must not wait for the Lease with
// the scope, because the holder may be waiting for the scope.
func (l *lock) acquire(r record) error {
	m := l.replica
	select {
	case <-m.declared:
	case <-m.life.Done():
		return context.Cause(m.life)
	}
	ctx, end := context.WithCancel(context.Background())
	detach := context.AfterFunc(m.life, end)
	defer detach() // a leader keeps the scope during its shutdown
	result := make(chan error, 2)
	m.campaigns.Go(func() {
		defer end()
		var failure error
		// Rebalancing leaves a lock alone. Moving this scope would end the leader's process.
		err := m.options.Client.Run(ctx, []client.Scope{{ID: m.scope, AsLock: true}}, func(led context.Context, t client.Token) error {
			defer end()
			if failure = l.take(led, t, r); failure == nil {
				m.lead(led, func() { result <- nil })
			}
			return nil
		})
		if err != nil {
			m.stop(err)
		}
		result <- cmp.Or(failure, context.Cause(m.life), context.Canceled)
	})
	return <-result
}

// take takes the Lease for a new leader of the scope. It reads the Lease first, so that a replica that cannot have it does not
// keep the scope while its cache catches up. The API server refuses the write if the Lease has changed since.
func (l *lock) take(led context.Context, t client.Token, r record) error {
	m, store := l.replica, l.Interface.Update
	election := "@" + m.scope + ":" + m.options.Client.Cluster() + ":"
	switch old, raw, err := l.Interface.Get(led); {
	case apierrors.IsNotFound(err):
		store, r.LeaderTransitions = l.Interface.Create, 0
	case err != nil:
		return err
	case old.HolderIdentity == "", bytes.Equal(raw, l.shown), precedes(old.HolderIdentity, election, t.Fence):
		r.LeaderTransitions = old.LeaderTransitions + 1
	default:
		l.rival = old.HolderIdentity
		return errors.New("waiting for the Lease of " + l.rival + ", which is not an earlier leader of " + m.scope)
	}
	if err := m.prepareToLead(led); err != nil {
		return err
	}
	r.HolderIdentity, r.AcquireTime, r.RenewTime = fmt.Sprint(l.Identity(), election, t.Fence), metav1.Now(), metav1.Now()
	if err := store(led, r); err != nil {
		return err
	}
	l.led, l.taken = led, r
	return nil
}

// precedes reports whether a holder has won the same election under a lower fencing token.
func precedes(holder, election string, fence uint64) bool {
	_, number, _ := strings.Cut(holder, election)
	earlier, err := strconv.ParseUint(number, 10, 64)
	return err == nil && earlier < fence
}
