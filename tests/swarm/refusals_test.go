package swarm

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	ruleOneOff  rule = "a one-off command that ends by itself leaves its scope idle"
	ruleRefusal rule = "a refused member is reported once, and only if no election can satisfy the guard"
)

const withGuardAhead feature = "guard-ahead" // a guard requires fencing tokens that the registry has not issued

func drawRefusals(r *rand.Rand) mix {
	m := mix{ttl: oneOf(r, 2*time.Second, 4*time.Second), features: []feature{withUnruly}}
	m.draw(r, []chance{
		{inDirectMode, 50, ""}, {withGuardAhead, 50, ""}, {withDistance, 50, ""}, {withKills, 30, ""}, {withCuts, 40, ""}, {withPauses, 40, ""},
		{withDeployments, 30, ""}, {withBlips, 30, ""}, {withOutages, 30, ""}, {withPooler, 50, inDirectMode},
	})
	return m
}

func (w *world) playRefusals(r *rand.Rand) {
	scopes := []string{"search/eu", "search/us"}
	resource := newSlowResource(w, scopes)
	for n := range 2 {
		w.startDaemon(r, upTo(r, time.Second), "search", numbered("search", n), func(p *proc) { p.writeTo(resource, scopes) })
	}
	for n := range 12 {
		k := task{lock: true, takes: upTo(r, time.Second), fails: r.IntN(3) > 0}
		k.Scope = client.Scope{ID: numbered("billing/deploy", n), NoWait: r.IntN(2) == 0}
		w.newProc(w.ctx, r, "billing", numbered("deploy", n)).start(upTo(r, storm+w.recovery()), func(p *proc) { p.runCommand(k) })
	}
	w.startFaults(fork(r))
	time.Sleep(storm)
	w.disturbing.Wait()
	time.Sleep(w.recovery() + calmTail)
	w.finish()
	trail, listed := w.readTrail(r), w.readScopes(r)
	w.judgeTrail(trail)
	w.with(func() { w.judgeRefusals(trail); w.judgeOneOffs(listed) })
}

// A slowResource is a guarded HTTP service whose requests may arrive after a successor's.
type slowResource struct {
	guarded http.Handler
	slowest time.Duration
}

// fixedMarks is the disk of a guard that never restarts.
type fixedMarks map[string]uint64

func (m fixedMarks) Load(context.Context) (map[string]uint64, error) { return m, nil }
func (fixedMarks) Save(context.Context, map[string]uint64) error     { return nil }

func newSlowResource(w *world, scopes []string) *slowResource {
	marks := fixedMarks{}
	for _, scope := range scopes {
		if w.has(withGuardAhead) {
			marks[scope] = fence.MaxFence
		}
	}
	guard := must(fence.New(w.ctx, fence.Options{Marks: marks}))
	scope := func(r *http.Request) (string, error) { return strings.TrimPrefix(r.URL.Path, "/"), nil }
	return &slowResource{guard.Handler(http.NotFoundHandler(), scope), w.ttl}
}

func (s *slowResource) RoundTrip(r *http.Request) (*http.Response, error) {
	time.Sleep(time.Duration(time.Now().UnixMilli()%4) * s.slowest / 3)
	answer := httptest.NewRecorder()
	s.guarded.ServeHTTP(answer, r)
	return answer.Result(), nil
}

// writeTo is the main function of a service whose leaders ignore the answers to their writes.
func (p *proc) writeTo(resource *slowResource, ids []string) {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	var scopes []client.Scope
	for _, id := range ids {
		scopes = append(scopes, client.Scope{ID: id})
	}
	stamped := client.StampRequests(resource)
	p.campaigns(ids, func() error {
		return c.Run(p.ctx, scopes, func(ctx context.Context, t client.Token) error {
			p.w.ledger.underWay.Go(func() {
				for ; ctx.Err() == nil; pause(ctx, writeEvery) {
					request := httptest.NewRequestWithContext(context.WithoutCancel(ctx), http.MethodPost, "/"+t.Scope, nil)
					if response, err := stamped.RoundTrip(request); err == nil {
						_ = response.Body.Close()
					}
				}
			})
			return p.lead(ctx, t)
		})
	})
}

// readScopes returns the scopes as an operator lists them.
func (w *world) readScopes(r *rand.Rand) []*controlpb.Scope {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	c := w.newProc(ctx, r, operatorID, "lister").open()
	if c == nil {
		w.t.Fatal("the scopes cannot be listed, because the registry does not open")
	}
	defer c.Close()
	return must(controlpb.NewLeadershipRegistryServiceClient(c).ListScopes(ctx, &controlpb.ListScopesRequest{})).GetScopes()
}

// judgeRefusals needs mu.
func (h *history) judgeRefusals(trail []*controlpb.AuditRecord) {
	reports := slices.DeleteFunc(slices.Clone(trail), func(r *controlpb.AuditRecord) bool { return r.GetReason() != registry.SplitBrainSetBack })
	want := 0
	if h.has(withGuardAhead) {
		want = 1
	}
	if len(reports) != want {
		h.breach(ruleRefusal, "", "the trail has the reports %v, want %d", reports, want)
	}
}

// judgeOneOffs needs mu.
func (h *history) judgeOneOffs(scopes []*controlpb.Scope) {
	for _, j := range h.calls {
		needed := func(s *controlpb.Scope) bool { return s.GetId() == j.job.Scope.ID && !s.GetIdle() }
		if j.runs > 0 && h.calm(j.span) && slices.ContainsFunc(scopes, needed) {
			h.breach(ruleOneOff, j.job.Scope.ID, "%s has exited (%v), and its scope still needs a leader", j.by, j.answer)
		}
	}
}
