package api

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// evictions rewrites stored records as leaderships of the member w: an election, an eviction that holds only the session,
// and an end. It returns the process of each record.
func evictions(records []*core.Record, sessionOf func(leadership int) uint64) map[uint64]string {
	processes := map[uint64]string{}
	for i, r := range records[:len(records)/3*3] {
		r.MemberId, r.Session, r.Scope = "w", sessionOf(i/3), fmt.Sprintf("shard/n%d/%d", i/3%2, i/3)
		processes[r.Seq] = fmt.Sprint("p", r.Session%4)
		r.Kind, r.Subject = uint32([]core.EventKind{core.EventElected, core.EventDrainRequested, core.EventExpired}[i%3]), "process="+processes[r.Seq]
		if i%3 == 1 {
			r.Subject = core.AtOnce
		}
	}
	return processes
}

func TestAuditOfAPatternAndAProcess(t *testing.T) {
	virtual.Run(t, "paging finds exactly the records of the process", func(t *testing.T) {
		st, stored, all := longTrail(t)
		processes := evictions(stored.Records[:240], func(n int) uint64 { return uint64(1 + n) }) // more sessions than one request looks up
		rng := rand.New(rand.NewPCG(1, 1))
		for i := range 8 {
			process := fmt.Sprint("p", rng.IntN(4))
			r := &controlpb.ReadAuditRequest{MemberId: "w/" + process, Scope: []string{"", "shard/*", "shard/n1/*"}[i%3], SkipMissing: true, Limit: new(1 + rng.Uint32N(100))}
			if i%2 == 0 {
				r.After = new(uint64(0))
			}
			var got, want []uint64
			for _, record := range all {
				if processes[record.Seq] == process && strings.HasPrefix(record.Scope, strings.TrimSuffix(r.Scope, "*")) {
					want = append(want, record.Seq)
				}
			}
			for more := true; more; {
				answer, err := st.server.ReadAudit(t.Context(), r)
				if err != nil {
					t.Fatal(err)
				}
				for _, record := range answer.Records {
					if got = append(got, record.Seq); record.Process != process {
						t.Errorf("%v returned a record of %q", r, record.Process)
					}
				}
				r.After, r.Before, more = answer.NextAfter, answer.NextBefore, answer.NextAfter != nil || answer.NextBefore != nil
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Fatalf("%v: got %v, want %v", r, got, want)
			}
		}
	})

	virtual.Run(t, "newer evictions of another process do not fill the page", func(t *testing.T) {
		st, stored, _ := longTrail(t)
		evictions(stored.Records[:240], func(n int) uint64 { return uint64(1 + min(n, 1)) })
		_, text := st.get("/control/audit?memberId=w/p1&limit=3&before=400")
		if records := recordsIn(t, text); len(records) != 3 {
			t.Error(text)
		}
	})

	virtual.Run(t, "the registry's history", func(t *testing.T) {
		st := newSite(t, withAPI)
		st.node.Declare("a/1", "a/2/x", "ab/1")
		first, second := st.node.Join("m1"), st.node.Join("m1")
		for query, want := range map[string]int{
			"scope=a/*": 4, "scope=a/2/*": 2, "scope=b/*": 0,
			fmt.Sprint("memberId=m1/session-", first): 3, fmt.Sprint("memberId=m1/session-", second): 0,
		} {
			if _, text := st.get("/control/audit?" + query); len(recordsIn(t, text)) != want {
				t.Errorf("%s: want %d records: %s", query, want, text)
			}
		}
		for _, query := range []string{"scope=*", "scope=a*", "scope=a/*/x", "memberId=m1/", "memberId=/p", "memberId=m1/p/q", "memberId=m1/*"} {
			resp, text := st.get("/control/audit?" + query)
			if field, _, _ := strings.Cut(query, "="); resp.StatusCode != http.StatusBadRequest || read[wire.Problem](t, text).Field != field {
				t.Errorf("%s: %d %s", query, resp.StatusCode, text)
			}
		}
	})
}
