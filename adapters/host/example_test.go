package host_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// This program embeds a cluster of one node, and waits until its own member leads a scope.
func Example() {
	dir, err := os.MkdirTemp("", "leadership") // use a permanent directory in production
	if err == nil {
		err = errors.Join(lead(context.Background(), dir, "jobs/nightly"), os.RemoveAll(dir))
	}
	if err != nil {
		fmt.Println(err)
	}
	// Output: worker-1 leads jobs/nightly
}

func lead(ctx context.Context, dir, scope string) (err error) {
	disk, boot, err := raftlog.Open(raftlog.Options{Dir: dir, ClusterID: "embedded", NodeID: 1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, disk.Close()) }()
	h, err := host.New(host.Options{
		Core:   log.Config{ID: 1, Voters: []core.NodeID{1}, ClusterID: "embedded", MaxElectionWindow: time.Minute},
		Log:    disk,
		Boot:   boot,
		Member: &lease.MemberConfig{MemberID: "worker-1"},
		Stands: []host.Stand{{Selector: &logpb.Selector{Id: scope}}},
	})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	stopped := make(chan error, 1)
	go func() { stopped <- h.Run(ctx); stop() }()
	defer func() { stop(); err = errors.Join(err, <-stopped) }()

	declare := &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: scope}}}
	if _, err := h.Do(ctx, &logpb.Command{RequestId: "declare/" + scope, Kind: &logpb.Command_DeclareScopes{DeclareScopes: declare}}); err != nil {
		return err
	}
	for ctx.Err() == nil {
		if token, ok := h.Holds(scope); ok {
			// Do the work here, and pass token.Fence to every resource that you change.
			fmt.Println(token.LeaderID, "leads", token.Scope)
			return h.Shutdown(ctx)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}
