package health

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEachCodeHasOneRunbookEntry(t *testing.T) {
	page, err := os.ReadFile("../../../" + Runbook)
	if err != nil {
		t.Fatal(err)
	}
	var sections []Code
	for _, heading := range regexp.MustCompile(`(?m)^## (.*)$`).FindAllStringSubmatch(string(page), -1) {
		sections = append(sections, Code(heading[1]))
	}
	if slices.Sort(sections); !slices.Equal(sections, Codes()) {
		t.Errorf("%s has the sections %v, but the codes are %v", Runbook, sections, Codes())
	}
}

func outageFinding(code Code, subject string, severity Severity, count int) string {
	return fmt.Sprintf(`findings {code: %q subject: %q severity: %q count: %d state: "vacant" age {seconds: 30}} `, code, subject, severity, count)
}

func TestTheSeriesAreTheTroubles(t *testing.T) {
	const (
		ab  = `other_vacancies {id: "a" vacancy {reason: "nobody-stands"}} other_vacancies {id: "b" vacancy {reason: "nobody-stands"}} sets {name: "t"} `
		set = `vacant_scopes: 3 sets {name: "s" shards: 4 vacant: 3 causes {reason: "queued" shards: 1} causes {reason: "at-capacity" shards: 2}} `
	)
	scope := func(id string, severity Severity) string { return outageFinding(ScopeNotServed, id, severity, 1) }
	for name, c := range map[string]struct {
		status, want string
		troubles     int
	}{
		"two causes in one set": {set + outageFinding(ShardsNotServed, "s", Critical, 3), "{shards-not-served critical s 3}", 2},
		"a node before 1.0":     {set, "{shards-not-served warning s 1}", 2},
		"scopes of two ages":    {ab + scope("a", Info) + scope("b", Critical), "{scope-not-served info a 1} {scope-not-served critical b 1}", 1},
		"an unlisted scope": {ab + "vacant_scopes: 3 " + scope("a", Info) + scope("b", Info) + scope("c", Critical),
			"{scope-not-served info a 1} {scope-not-served info b 1} {scope-not-served critical c 1}", 1},
		"no series for scopes":   {ab + "vacant_scopes: 3 " + outageFinding(ScopeNotServed, "", Info, 3), "{scope-not-served info  3}", 1},
		"a brief, unlisted load": {outageFinding(ShardsNotServed, "s", Info, 3), "", 0},
		"a long, unlisted load":  {outageFinding(ShardsNotServed, "s", Warning, 3), "{shards-not-served warning s 3}", 1},
		"a later release":        {`findings {code: "new" severity: "warning" subject: "x" count: 1 what: "x is odd"}`, "{new warning x 1}", 1},
		"a failed, overdue job": {`job_problem_count: 1 job_problems {scope: "j" kind: "failed"} findings {code: "job-overdue" severity: "warning" subject: "j" count: 1}`,
			"{job-failed warning j 1} {job-overdue warning j 1}", 2},
		"jobs": {`job_problem_count: 4 job_problems {scope: "j" kind: "interrupted"} job_problems {scope: "k" kind: "overdue"}`,
			"{job-failed warning j 1} {job-overdue warning k 1} {job-problems warning  2}", 3},
	} {
		v := Advisor{}.Judge([]View{{Name: "n", Status: parseStatus(t, c.status)}}, noon)
		if got := strings.Trim(fmt.Sprint(v.Series()), "[]"); got != c.want || len(v.Troubles) != c.troubles {
			t.Errorf("%s: got the series %s and the troubles %v", name, got, v.Troubles)
		}
	}
}

func TestWhichFindingsFailStatus(t *testing.T) {
	fails := func(a Advisor, code Code, severity Severity) bool {
		v := a.Judge([]View{{Name: "n", Status: parseStatus(t, outageFinding(code, "x", severity, 1))}}, noon)
		if (len(v.Troubles) == 0) != a.OnlyNodes || (v.State == Healthy) != a.OnlyNodes {
			t.Errorf("%s %s, with OnlyNodes %v: got %+v", severity, code, a.OnlyNodes, v)
		}
		return v.Fails()
	}
	for _, code := range Codes() {
		if !fails(Advisor{}, code, Critical) || fails(Advisor{OnlyNodes: true}, code, Critical) {
			t.Errorf("a critical %s must fail status, unless only the nodes count", code)
		}
	}
	for code, want := range map[Code]bool{
		DiskFull: true, JobBlocked: true, StoreExpires: true,
		FailoverSlow: false, LeadersFailing: false, RegistrarUnstable: false, AuditGap: false, JobKeysForgotten: false,
	} {
		if got := fails(Advisor{}, code, Warning); got != want {
			t.Errorf("the warning %s fails status: got %v, want %v", code, got, want)
		}
	}
}

// The manual's list is what scripts rely on.
func TestTheManualListsTheAdvisoryCodes(t *testing.T) {
	text, err := os.ReadFile("../../../docs/operate/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(string(text), "*advisory*")
	list, _, _ = strings.Cut(list, "\n\n")
	for _, code := range Codes() {
		if listed := strings.Contains(list, "`"+string(code)+"`"); listed != slices.Contains(advisory, code) {
			t.Errorf("the manual lists %s as advisory: %v", code, listed)
		}
	}
}

func TestTheNodesAgeOfAnOutageCounts(t *testing.T) {
	longAgo := fmt.Sprintf(`sets {name: "s" shards: 2 opening: 1 unserved_since {seconds: %d}} `, noon.Unix()-3600)
	wantTroubles(t, parseStatus(t, longAgo), "still opening")
	wantTroubles(t, parseStatus(t, longAgo+outageFinding(ShardsNotServed, "s", Info, 1)))
}

func TestANodeThatIsCutOffDoesNotPage(t *testing.T) {
	v := Advisor{}.Judge([]View{{Name: "a", Status: answer("a", "raft", lonely, "???")}}, noon)
	if got := v.Series(); !slices.Equal(got, []Series{{NodeNotReady, Warning, "a", 1}}) {
		t.Errorf("got %v", got)
	}
}
