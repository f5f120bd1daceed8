//go:build setup && linux

package observability_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/server/page"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A reading is what one reader says at one time.
type reading struct {
	reader   string
	text     string        // for the table
	output   string        // for the message of a failed test
	codes    []health.Code // of the warnings and the critical troubles
	critical bool
	// watches means that the reader keeps running, so it must also report a failure that is over.
	watches bool
	// noVerdict means that the reader has failed visibly instead of judging.
	noVerdict bool
	// exitCode is nil unless scripts rely on it to learn of troubles.
	exitCode *int
}

func (r *reading) add(code health.Code, severity health.Severity) {
	r.critical = r.critical || severity == health.Critical
	if code != "" && severity != health.Info && !slices.Contains(r.codes, code) {
		r.codes = append(r.codes, code)
		slices.Sort(r.codes)
	}
}

// describe sets the text to a summary, followed by the codes.
func (r *reading) describe(summary string) {
	r.text = summary
	if r.noVerdict {
		r.text += ", error"
	}
	for _, code := range r.codes {
		r.text += ", " + string(code)
	}
}

func (r reading) fails() bool { return r.noVerdict || r.exitCode != nil && *r.exitCode != 0 }

// reports returns nil if the reader names the failure's cause, or fails visibly. A consequence, such as a vacant scope, is not enough.
func (r reading) reports(f failure) error {
	named := slices.ContainsFunc(r.codes, func(c health.Code) bool { return slices.Contains(f.codes, c) })
	switch {
	case !named && !r.noVerdict:
		return fmt.Errorf("%s says %q, want one of %v", r.reader, r.text, f.codes)
	case r.exitCode != nil && *r.exitCode == 0:
		return fmt.Errorf("%s says %q, want the exit code 1", r.reader, r.text)
	}
	return nil
}

// recovered returns nil if the reader shows only warnings that are documented to outlast their cause. Of those, only repaired
// damage may fail a command.
func (r reading) recovered() error {
	if r.critical || r.fails() && !slices.Contains(r.codes, health.StoreDamaged) || slices.ContainsFunc(r.codes, func(c health.Code) bool { return c.Lingers() == 0 }) {
		return fmt.Errorf("%s says %q, want no current trouble", r.reader, r.text)
	}
	return nil
}

func (r reading) healthy() error {
	if r.fails() || len(r.codes) > 0 {
		return fmt.Errorf("%s says %q, want no trouble", r.reader, r.text)
	}
	return nil
}

// A look is what the readers say at about the same time.
type look struct {
	status, export, page reading
	leaderStopped        bool // before the look
	listsLeader          bool // in the export
}

func (l look) readings() []reading { return []reading{l.status, l.export, l.page} }

func (l look) details() (text string) {
	for _, r := range l.readings() {
		text += fmt.Sprintf("%s: %s\n", r.reader, r.output)
	}
	return text
}

func (s *site) look() (l look) {
	s.scrape()
	l.leaderStopped = !s.serviceRuns()
	var all sync.WaitGroup
	all.Go(func() { l.status = s.readStatus() })
	all.Go(func() { l.export, l.listsLeader = s.readExport() })
	all.Go(func() { l.page = s.readPage() })
	all.Wait()
	if l.leaderStopped && l.listsLeader {
		l.export.text += "; lists the stopped leader"
	}
	return l
}

// verdict is the part that the JSON of status and of the page share.
type verdict struct {
	State    health.State
	Troubles []health.Trouble
}

func (r *reading) addVerdict(text []byte) (v verdict) {
	r.noVerdict = json.Unmarshal(text, &v) != nil || v.Troubles == nil
	r.output += fmt.Sprint(v.Troubles)
	for _, t := range v.Troubles {
		r.add(t.Code, t.Severity)
	}
	return v
}

func (s *site) readStatus() reading {
	stdout, stderr, code := s.omnirelay("status", "-o", "json")
	r := reading{reader: "status", output: stderr, exitCode: &code}
	r.addVerdict([]byte(stdout))
	r.noVerdict = r.noVerdict && code != 0
	r.describe(fmt.Sprint("exit ", code))
	return r
}

var (
	exportedTrouble = regexp.MustCompile(`(?m)^mesh_leadership_trouble\{code="(.*?)",severity="(.*?)".*$`)
	exportedLeader  = regexp.MustCompile(`(?m)^mesh_leadership_leader\{.*scope="` + leaderScope + `"`)
)

func (r *reading) addMetrics(text string) {
	for _, m := range exportedTrouble.FindAllStringSubmatch(text, -1) {
		r.add(health.Code(m[1]), health.Severity(m[2]))
		r.output += m[0] + "\n"
	}
}

func (s *site) readExport() (_ reading, listsLeader bool) {
	stdout, stderr, code := s.omnirelay("status", "-o", "prometheus")
	r := reading{reader: "the export", output: stderr, noVerdict: code != 0}
	r.addMetrics(stdout)
	r.describe(fmt.Sprint("exit ", code))
	return r, exportedLeader.MatchString(stdout)
}

// scrapeWithin is Prometheus's default timeout.
const scrapeWithin = 10 * time.Second

func (s *site) askPage(path string) (*harness.Answer, error) {
	return harness.Ask(http.DefaultClient, scrapeWithin, http.MethodGet, s.page+path, nil, nil)
}

// readPage reads what the page's header shows, which is "unknown" without a verdict.
func (s *site) readPage() reading {
	r := reading{reader: "the page", watches: true}
	answer, err := s.askPage(page.VerdictPath)
	if err != nil || answer.Status != http.StatusOK {
		r.text, r.output, r.noVerdict = "unknown", fmt.Sprint(answer, err), true
		return r
	}
	r.describe(string(r.addVerdict(answer.Body).State))
	return r
}

// scrape reads the targets that the manual gives to Prometheus: every node, or the page in direct mode.
func (s *site) scrape() reading {
	targets := []func(string) (*harness.Answer, error){s.askPage}
	if s.mode == onNodes {
		targets = nil
		for _, n := range s.cluster.Nodes {
			targets = append(targets, n.Get)
		}
	}
	pages := make([]string, len(targets))
	var all sync.WaitGroup
	for i, get := range targets {
		all.Go(func() {
			if answer, err := get("/metrics"); err == nil && answer.Status == http.StatusOK {
				pages[i] = string(answer.Body)
			}
		})
	}
	all.Wait()
	s.scrapes.add(s.t, pages)
	text := strings.Join(pages, "")
	r := reading{reader: "/metrics", noVerdict: text == ""}
	r.addMetrics(text)
	r.describe("scraped")
	return r
}
