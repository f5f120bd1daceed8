package controller

import (
	"cmp"
	"context"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"sigs.k8s.io/controller-runtime/pkg/cluster"
	"sigs.k8s.io/controller-runtime/pkg/leaderelection"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/recorder"
)

// timing holds the manager's LeaseDuration, RenewDeadline and RetryPeriod.
type timing struct{ lease, renew, retry time.Duration }

// timingOf applies controller-runtime's defaults, which it does not export.
func timingOf(o manager.Options) timing {
	return timing{*cmp.Or(o.LeaseDuration, new(15*time.Second)), *cmp.Or(o.RenewDeadline, new(10*time.Second)), *cmp.Or(o.RetryPeriod, new(2*time.Second))}
}

// newLease returns the lock that controller-runtime itself would use.
func (m *replica) newLease() (_ resourcelock.Interface, err error) {
	o := m.settings
	if !o.LeaderElection {
		return noLease{m}, nil
	}
	if o.LeaderElectionResourceLockInterface != nil {
		return o.LeaderElectionResourceLockInterface, nil
	}
	var events recorder.Provider = m.Manager
	if o.LeaderElectionConfig != nil {
		if events, err = cluster.New(o.LeaderElectionConfig); err != nil {
			return nil, err
		}
	}
	return leaderelection.NewResourceLock(rest.CopyConfig(cmp.Or(o.LeaderElectionConfig, m.GetConfig())), events, leaderelection.Options{
		LeaderElection: true, LeaderElectionResourceLock: o.LeaderElectionResourceLock, LeaderElectionID: o.LeaderElectionID,
		LeaderElectionNamespace: o.LeaderElectionNamespace, RenewDeadline: m.timing.renew, LeaderLabels: o.LeaderElectionLabels,
	})
}

// noLease stands for a Lease that is always free, and that a replica can renew while it can use the API server.
type noLease struct{ replica *replica }

func (n noLease) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	return &resourcelock.LeaderElectionRecord{}, nil, n.replica.probe(ctx)
}

func (n noLease) Create(ctx context.Context, _ resourcelock.LeaderElectionRecord) error {
	return n.replica.probe(ctx)
}

func (n noLease) Update(ctx context.Context, _ resourcelock.LeaderElectionRecord) error {
	return n.replica.probe(ctx)
}

func (noLease) RecordEvent(string) {}
func (n noLease) Identity() string { return n.replica.options.Client.Process() }
func (n noLease) Describe() string { return n.replica.scope }
