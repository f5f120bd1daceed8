package fence

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestBeginScopesAndCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuard(t, Options{Scopes: func(scope string) bool { return scope == "s" }})
		a, err := g.Begin(t.Context(), "s", 5)
		ok(t, err)
		ok(t, a.Stale())
		done := make(chan error, 1)
		go func() { done <- g.Admit(t.Context(), "s", 6) }()
		synctest.Wait()
		stale(t, a.Stale(), 5, 6)
		if a.Context().Err() == nil || len(done) != 0 {
			t.Error("the action goes on, or its successor did not wait")
		}
		a.End()
		a.End()
		ok(t, <-done)
		_, err = g.Begin(t.Context(), "s", 5)
		stale(t, err, 5, 6)
		refusedAs[*ScopeError](t, g.Admit(t.Context(), "other", 9))
		ok(t, g.Observe("other", 9))
		if got := g.Counts(); got != (Counts{Admitted: 2, Stale: 1, Other: 1}) || g.Mark("other") != 0 {
			t.Errorf("%+v, and the mark of another scope is %d", got, g.Mark("other"))
		}
	})
}

func TestSaveTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, start := newGuard(t, Options{Marks: &shelf{slow: make(chan struct{})}, SaveTimeout: time.Second}), time.Now()
		refusedAs[*NotReadyError](t, g.Admit(t.Context(), "s", 1))
		if took := time.Since(start); took != time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

func TestRefusalsHaveBothTypes(t *testing.T) {
	forged := errors.New("forged")
	g := newGuard(t, Options{Verifier: VerifierFunc(func(_ context.Context, token string) (Claims, error) {
		if token != "good" {
			return Claims{}, forged
		}
		return Claims{Scope: "s", Fence: 5}, nil
	})})
	intercept := g.UnaryServerInterceptor(Rules{Default: Rule{Scope: func(context.Context, any) (string, error) { return "other", nil }}})
	call := func(reason core.Code, pairs ...string) error {
		_, err := intercept(metadata.NewIncomingContext(t.Context(), metadata.Pairs(pairs...)), nil, &grpc.UnaryServerInfo{}, nil)
		if e, is := errors.AsType[*core.Error](err); !is || e.Code != reason {
			t.Errorf("%v, want %s", err, reason)
		}
		return err
	}
	refusedAs[*MissingError](t, call(ReasonMissing))
	refusedAs[*ScopeError](t, call(ReasonScope, TokenHeader, "good"))
	if e, is := errors.AsType[*TokenError](call(ReasonToken, TokenHeader, "bad")); !is || !errors.Is(e, forged) {
		t.Errorf("%v", e)
	}
	if got := g.Counts(); got != (Counts{Other: 3}) {
		t.Errorf("%+v", got)
	}
	for _, reason := range []core.Code{ReasonStale, ReasonMalformed, ReasonNotReady, ReasonLimit, ReasonLost} {
		if _, known := verdicts[reason]; !known {
			t.Errorf("%s is not a reason", reason)
		}
	}
}

func TestNeeded(t *testing.T) {
	held := func(context.Context) error { return nil }
	options := []OutgoingOption{HeldBy(held), HeldBy(nil), Needed()}
	sent := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return nil }
	ok(t, UnaryClientInterceptor(options...)(With(t.Context(), Authority{Scope: "s", Fence: 1}), "", nil, nil, nil, sent))
	ok(t, UnaryClientInterceptor(options[:2]...)(t.Context(), "", nil, nil, nil, sent))
	err := UnaryClientInterceptor(options...)(t.Context(), "", nil, nil, nil, sent)
	if refusedAs[*MissingError](t, err); status.Code(err) != codes.FailedPrecondition {
		t.Error(err)
	}
	_, err = StreamClientInterceptor(options...)(t.Context(), nil, nil, "", nil)
	refusedAs[*MissingError](t, err)
	_, err = Transport(&http.Transport{}, options...).RoundTrip(httptest.NewRequest(http.MethodGet, "/", nil)) //nolint:bodyclose // refused
	refusedAs[*MissingError](t, err)
}

func TestSeeder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := &registry{err: errors.New("down")}
		g, err := New(t.Context(), Options{Seeder: SeedFrom(from)})
		ok(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := g.Seed(ctx); !errors.Is(err, from.err) {
			t.Errorf("seeded without an answer: %v", err)
		}

		// Without the highest token, nothing is known of a scope that has no leader.
		*from = registry{led: map[string]uint64{"s": 6}}
		refusedAs[*NotReadyError](t, g.Admit(t.Context(), "s", 6))
		synctest.Wait()
		stale(t, g.Admit(t.Context(), "s", 5), 5, 6)
		refusedAs[*NotReadyError](t, g.Admit(t.Context(), "vacant", 1))

		*from = registry{led: map[string]uint64{"a": 8}, last: 9, next: &controlpb.ListLeadersResponse{Tokens: []*controlpb.LeadershipToken{{Scope: "b", FenceToken: 7}}}}
		ok(t, g.Seed(t.Context()))
		for scope, required := range map[string]uint64{"a": 8, "b": 7, "s": 10, "vacant": 10} {
			stale(t, g.Admit(t.Context(), scope, required-1), required-1, required)
		}
	})
}

// events serves one event per stream.
type events struct {
	grpc.ClientStream
	all  []*controlpb.LeadershipEvent
	next *controlpb.LeadershipEvent
}

func (e *events) Subscribe(_ context.Context, in *controlpb.LeadershipSubscribeRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[controlpb.LeadershipEvent], error) {
	if int(in.GetFromRevision()) == len(e.all) {
		return nil, io.EOF
	}
	return &events{next: e.all[in.GetFromRevision()]}, nil
}

func (e *events) Recv() (next *controlpb.LeadershipEvent, _ error) {
	if next, e.next = e.next, nil; next == nil {
		return nil, io.EOF
	}
	return next, nil
}

func TestFollowResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuard(t, Options{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := g.Follow(ctx, &events{all: []*controlpb.LeadershipEvent{
			{Revision: 1, Kind: controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_ELECTED, Token: &controlpb.LeadershipToken{Scope: "a", FenceToken: 4}},
			{Revision: 2, Kind: controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_EXPIRED, Token: &controlpb.LeadershipToken{Scope: "b", FenceToken: 6}},
		}})
		if !errors.Is(err, context.DeadlineExceeded) || g.Mark("a") != 4 || g.Mark("b") != 7 {
			t.Errorf("%v; the marks are %d and %d, want 4 and 7", err, g.Mark("a"), g.Mark("b"))
		}
	})
}
