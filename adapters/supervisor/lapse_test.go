package supervisor

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// starved starts a command that is told to stop for lack of renewals, and exits.
func starved(Command, schedule) (*child, error) {
	reports := make(chan report, 2)
	reports <- report{Told: true}
	reports <- report{Ended: true, Code: 143}
	close(reports)
	k := &child{orders: make(chan order, 64), reports: reports, dead: make(chan struct{}), kill: func() {}}
	close(k.dead)
	return k, nil
}

// The command is stopped before the SDK ends its context, so only the supervisor knows why.
func TestALapseWithinTheGracePeriodIsRecordedAsAnExpiry(t *testing.T) {
	const ttl = 20 * time.Second
	for name, key := range map[string]string{"service": "", "job": "k"} {
		virtual.Run(t, name, func(t *testing.T) {
			cluster := leadershiptest.Start(t, leadershiptest.Options{})
			c := cluster.Member(client.Options{MemberID: "first", TTL: ttl})
			job := &Job{Client: c, Work: client.Job{Scope: client.Scope{ID: "backup"}, Key: key}, TTL: ttl, Margin: ttl / 10, Grace: ttl / 5, Note: func(string) {}, start: starved}
			if _, err := job.Run(t.Context()); !errors.Is(err, ErrLost) {
				t.Errorf("the job ended with %v", err)
			}
			_ = c.Close()
			time.Sleep(time.Second) // virtual time
			trail, err := cluster.Registry().ReadAudit(t.Context(), &controlpb.ReadAuditRequest{})
			if !slices.ContainsFunc(trail.GetRecords(), func(r *controlpb.AuditRecord) bool { return r.GetReason() == core.ReasonLapsed }) {
				t.Errorf("the trail has no lapse: %v, %v", trail, err)
			}
		})
	}
}
