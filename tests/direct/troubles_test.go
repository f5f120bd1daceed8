package direct_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// finds reports whether a reader without a past finds a trouble.
func finds(t *testing.T, c *client.Client, code health.Code) bool {
	status, err := controlpb.NewLeadershipMeshServiceClient(c).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(status.GetFindings(), func(f *controlpb.Finding) bool { return f.GetCode() == string(code) })
}

// guardAhead requires a fencing token that the registry has not issued.
type guardAhead struct{}

func (guardAhead) RoundTrip(r *http.Request) (*http.Response, error) {
	token, _ := client.TokenOf(r.Context())
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", wire.ProblemContentType)
	w.WriteHeader(http.StatusConflict)
	fmt.Fprintf(w, `{"code": "stale-token", "scope": %q, "fence": %d, "required": %d}`, token.Scope, token.Fence, token.Fence+1<<50)
	return w.Result(), nil
}

func TestARefusalIsATroubleWhileItLasts(t *testing.T) {
	withDatabase(t, func(d *database) {
		var refused [3]atomic.Bool
		var links []*connection
		for n := range refused {
			c, link := d.open(client.Options{MemberID: fmt.Sprint("m", n), TTL: 20 * time.Second})
			links = append(links, link)
			go func() {
				_ = c.Run(d.Context(), []client.Scope{{ID: fmt.Sprint("s", n)}}, func(ctx context.Context, _ client.Token) error {
					for {
						if refused[n].Load() {
							request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)
							if answer, err := client.StampRequests(guardAhead{}).RoundTrip(request); err == nil {
								answer.Body.Close()
							}
						}
						select {
						case <-ctx.Done():
							return nil
						case <-time.After(20 * time.Second):
						}
					}
				})
			}()
		}
		reader, _ := d.open(client.Options{})
		want := func(after time.Duration, trouble bool, when string) {
			d.Helper()
			<-time.After(after)
			if got, hints := finds(d.T, reader, health.SplitBrain), d.count("r/z/refused"); got != trouble || hints == 1 != trouble {
				d.Fatalf("%s: the trouble is %t, with %d hints", when, got, hints)
			}
		}
		want(time.Minute, false, "at first")
		refused[0].Store(true)
		want(time.Minute, true, "after the first refusal")
		refused[1].Store(true)
		refused[2].Store(true)
		want(11*time.Minute, true, "long after the reports")
		refused[0].Store(false)
		want(3*time.Minute, true, "while two members are refused")
		refused[1].Store(false)
		want(3*time.Minute, true, "while one member is refused")
		refused[2].Store(false)
		want(3*time.Minute, false, "after the refusals")
		refused[2].Store(true)
		want(time.Minute, true, "after a reported member is refused again")
		links[2].cut.Store(true)
		want(time.Minute, false, "after that member's session has expired")
	})
}

func TestAWholeScheduleIsBlockedOnlyIfItsPeriodCannotRun(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const day = 24 * time.Hour
		reader := f.near(client.Options{}).Client
		for n := range 7 {
			if ran, err := f.cron(time.Duration(300+n)*day, day, func() {}); !ran || err != nil {
				f.Fatalf("the job did not run: %v", err)
			}
			time.Sleep(5 * time.Second)
			want := client.PeriodKey(time.Now().Add(300*day), day)
			if n == 6 {
				want = "24h"
			}
			status, err := controlpb.NewLeadershipMeshServiceClient(reader).ReadStatus(f.Context(), &controlpb.ReadStatusRequest{})
			if found := status.GetFindings(); len(found) != 1 || found[0].Code != string(health.JobBlocked) || found[0].Example != want {
				f.Errorf("after %d periods in the future, got %v, %v; want the advice to forget %s", n+1, found, err, want)
			}
		}
		if ran, _ := f.cron(0, day, func() {}); ran {
			f.Error("the job is reported as blocked, but has run")
		}
	})
}
