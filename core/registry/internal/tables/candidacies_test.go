package tables

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The indexes by trait find the same candidacies and vacancies as a comparison with every selector.
func TestTraitsAgreeWithSelectors(t *testing.T) {
	labels := rapid.MapOf(rapid.SampledFrom([]string{"region", "tenant", core.LabelNamespace}), rapid.SampledFrom([]string{"", "a", "b"}))
	rapid.Check(t, func(t *rapid.T) {
		known, vacant := NewCandidacyIndex(), newVacancies()
		var stands []Candidacy
		var scopes []*Scope
		for i := range rapid.IntRange(0, 12).Draw(t, "scopes") {
			spec := &logpb.ScopeSpec{Id: fmt.Sprint("s", i), Kind: rapid.SampledFrom([]string{"job", "queue"}).Draw(t, "kind"), Labels: labels.Draw(t, "labels")}
			scopes = append(scopes, &Scope{Scope: &logpb.Scope{Spec: spec}, Traits: TraitsOf(spec)})
			vacant.Add(scopes[i])
		}
		for i := range rapid.IntRange(0, 20).Draw(t, "stands") {
			sel := &logpb.Selector{
				Id: rapid.SampledFrom([]string{"", "", "", "s0", "s1"}).Draw(t, "id"), Kind: rapid.SampledFrom([]string{"", "job", "queue"}).Draw(t, "kind"),
				Namespace: rapid.SampledFrom([]string{"", "", "a"}).Draw(t, "namespace"), Labels: labels.Draw(t, "labels"),
			}
			x := Candidacy{Session: &Session{Session: &logpb.Session{Id: rapid.Uint64Range(1, 5).Draw(t, "session")}}, Stand: &logpb.Stand{Selector: sel}}
			known.Add(x.Session, x.Stand)
			stands = append(stands, x)
			if i%3 == 2 { // remove one
				gone := rapid.IntRange(0, len(stands)-1).Draw(t, "gone")
				known.Remove(stands[gone].Session, stands[gone].Stand)
				stands = slices.Delete(stands, gone, gone+1)
			}
		}
		for i, sc := range scopes {
			if i%4 == 3 {
				vacant.Remove(sc)
			}
		}
		selects := func(sel *logpb.Selector, spec *logpb.ScopeSpec) bool {
			fits := (sel.Id == "" || sel.Id == spec.Id) && (sel.Kind == "" || sel.Kind == spec.Kind) && (sel.Namespace == "" || sel.Namespace == spec.Labels[core.LabelNamespace])
			for k, v := range sel.Labels {
				has, ok := spec.Labels[k]
				fits = fits && ok && has == v
			}
			return fits
		}
		for i, sc := range scopes {
			found := 0
			for _, l := range known.Matching(sc) {
				found += len(l.Candidacies)
				for _, x := range l.Candidacies {
					if !selects(x.Stand.Selector, sc.Spec) {
						t.Fatalf("%v does not select %v", x.Stand, sc.Spec)
					}
				}
			}
			want := 0
			for _, x := range stands {
				if selects(x.Stand.Selector, sc.Spec) {
					want++
				}
				if i%4 != 3 && selects(x.Stand.Selector, sc.Spec) != slices.Contains(vacant.Matching(x.Stand.Selector, 99), sc) {
					t.Fatalf("%v selects %v: the vacancies found are %v", x.Stand, sc.Spec, vacant.Matching(x.Stand.Selector, 99))
				}
			}
			if found != want {
				t.Fatalf("%d stands found for %v, want %d", found, sc.Spec, want)
			}
		}
	})
}
