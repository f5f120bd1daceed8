package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Assignment gives a scope to a process.
type Assignment struct {
	Scope string // the id of a declared scope
	// Process is the name of the process that should lead the scope. If it is empty, any process of Member may.
	// If both are empty, the scope's assignment is removed.
	Process string
	// Member is the member id of that process. It may be empty if exactly one member has a live process of that name.
	Member string
}

// Assign places scopes on processes, as the leader that t names. The member's grant for t.Scope must list those scopes
// under assigns. An assignment lasts until it is replaced, also after this leadership has ended. Assign returns when
// the assignments are recorded, and does not wait for the handovers.
//
// The cluster, and not the local clock, decides whether the leadership is still valid. If it is not, nothing changes,
// and the error wraps a *[core.StaleError].
//
// One request holds thousands of scopes, and the cluster applies all of them or none. A larger call is split into
// requests that are each checked against t, so after an error its first part may have been applied. Repeating the call
// is safe.
func (c *Client) Assign(ctx context.Context, t Token, assignments ...Assignment) error {
	for _, r := range assignRequests(assignments) {
		r.CoordinatorScope, r.FenceToken = t.Scope, t.Fence
		if err := c.assign(ctx, r); err != nil {
			return placementError("Assign", err)
		}
	}
	return nil
}

// assign sends a request with a base, so that a late copy cannot undo a later assignment.
func (c *Client) assign(ctx context.Context, r *controlpb.AssignRequest) error {
	for base := max(c.assignedAt.Load(), 1); ; {
		r.RequestId, r.Base = rand.Text(), base
		answer, err := c.placement().Assign(ctx, r)
		if err == nil {
			c.assignedAt.Store(answer.GetRevision())
		}
		if base = nextBase(err); base <= r.Base {
			return err
		}
	}
}

// nextBase returns the revision at the end of a too-old error, and 0 for any other.
func nextBase(err error) uint64 {
	if core.Code(Reason(err)) != core.CodeTooOld {
		return 0
	}
	text := status.Convert(err).Message()
	base, _ := strconv.ParseUint(text[strings.LastIndexByte(text, ' ')+1:], 10, 64) // 0 if there is no number
	return base
}

// assignRequests groups assignments by process, in as few requests as a node's limits allow.
func assignRequests(assignments []Assignment) (all []*controlpb.AssignRequest) {
	const (
		scopeOverhead     = 3  // a tag and a length
		placementOverhead = 10 // three tags and lengths
	)
	prefix := commonPrefix(assignments)
	var placements map[Assignment]*controlpb.Placement // of the last request, by process and member
	var scopes, bytes int
	for _, a := range assignments {
		if len(all) == 0 || scopes == core.MaxAssignments || bytes > maxPayloadBytes {
			all = append(all, &controlpb.AssignRequest{ScopePrefix: prefix})
			placements, scopes, bytes = map[Assignment]*controlpb.Placement{}, 0, 0
		}
		r, to, suffix := all[len(all)-1], Assignment{Process: a.Process, Member: a.Member}, a.Scope[len(prefix):]
		if placements[to] == nil {
			placements[to] = &controlpb.Placement{Process: a.Process, MemberId: a.Member}
			r.Placements = append(r.Placements, placements[to])
			bytes += placementOverhead + len(a.Process) + len(a.Member)
		}
		placements[to].Scopes = append(placements[to].Scopes, suffix)
		scopes, bytes = scopes+1, bytes+scopeOverhead+len(suffix)
	}
	return all
}

// commonPrefix returns the longest run of whole segments with which all of the scopes begin.
func commonPrefix(assignments []Assignment) (prefix string) {
	parent := func(id string) string { return id[:strings.LastIndexByte(id, '/')+1] }
	for i, a := range assignments {
		if i == 0 {
			prefix = parent(a.Scope)
		}
		for !strings.HasPrefix(a.Scope, prefix) {
			prefix = parent(prefix[:len(prefix)-1])
		}
	}
	return prefix
}

// AssignmentStatus is a recorded assignment, and whether it is met.
type AssignmentStatus struct {
	Assignment
	Coordinator string // the scope whose leader made the assignment
	Fence       uint64 // the fencing token of that leader
	Met         bool   // the assigned process leads the scope
	// Reason is a fixed string that says why the assignment is not met, and Detail says the same for people.
	Reason, Detail string
	// Leader and LeaderProcess name the current leader. They are empty if there is none.
	Leader, LeaderProcess string
}

// Assignments lists the assignments of a scope, or of the scopes that match a pattern such as shard/orders/*, sorted by
// scope. An empty pattern lists all of them.
func (c *Client) Assignments(ctx context.Context, pattern string) ([]AssignmentStatus, error) {
	var all []AssignmentStatus
	for r := (&controlpb.ListAssignmentsRequest{Scope: pattern, Linearizable: true}); ; {
		page, err := c.placement().ListAssignments(ctx, r)
		if err != nil {
			return nil, placementError("Assignments", err)
		}
		for _, a := range page.GetAssignments() {
			all = append(all, AssignmentStatus{
				Assignment:  Assignment{Scope: a.GetScope(), Process: a.GetProcess(), Member: a.GetMemberId()},
				Coordinator: a.GetCoordinatorScope(), Fence: a.GetCoordinatorFence(), Met: a.GetMet(), Reason: a.GetReason(),
				Detail: a.GetDetail(), Leader: a.GetLeaderId(), LeaderProcess: a.GetLeaderProcess(),
			})
		}
		if r.After = page.GetNext(); r.After == "" {
			return all, nil
		}
	}
}

func (c *Client) placement() controlpb.LeadershipPlacementServiceClient {
	return controlpb.NewLeadershipPlacementServiceClient(c)
}

// placementError wraps the error of a call, and adds the error that callers test for.
func placementError(method string, err error) error {
	if stale, is := fence.StaleFrom(err); is {
		return fmt.Errorf("client: %s: %w", method, &staleRefusal{stale, err})
	}
	return fmt.Errorf("client: %s: %w", method, err)
}

// staleRefusal is both a *core.StaleError and the node's gRPC status, so that [Reason] works on it too.
type staleRefusal struct{ stale, status error }

func (e *staleRefusal) Error() string   { return e.stale.Error() }
func (e *staleRefusal) Unwrap() []error { return []error{e.stale, e.status} }
