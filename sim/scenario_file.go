package sim

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/sim/internal/document"
)

// maxFileBytes is the size limit of a scenario file.
const maxFileBytes = 1 << 20

// SavedRun is a scenario with everything else that is needed to repeat one run of it.
type SavedRun struct {
	Seed     uint64
	Log      Log    // empty: not known
	Plant    string // the injected bug; empty: none
	Scenario Scenario
}

// YAML returns the run as a file that [LoadRun] reads.
func (r *SavedRun) YAML() ([]byte, error) { return document.YAML(*r) }

// YAML returns the scenario as a file that [loadScenario] reads. A named scenario may vary by seed, which a file
// cannot: write the result of [Options.Played].
func (s *Scenario) YAML() ([]byte, error) { return document.YAML(*s) }

// loadScenario finds a scenario by name, or reads it from a file if the name ends in .yaml, .yml or .json.
// Fields that the file leaves out are as in the scenario "steady", but a file with a script inherits no operations.
func loadScenario(name string) (Scenario, error) {
	r, err := LoadRun(name)
	return r.Scenario, err
}

// LoadRun is like [loadScenario], but also returns the seed, log and injected bug if the file holds a saved run.
// Otherwise the seed is 1.
func LoadRun(name string) (SavedRun, error) {
	if !slices.Contains([]string{".json", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(name))) {
		s, err := ScenarioByName(name)
		if err != nil {
			err = fmt.Errorf("%w, and the name of a file must end in .yaml, .yml or .json", err)
		}
		return SavedRun{Seed: 1, Scenario: s}, err
	}
	data, err := inputfile.Read(name, maxFileBytes)
	if err != nil {
		return SavedRun{}, err
	}
	return parseRun(name, data)
}

func parseRun(name string, data []byte) (SavedRun, error) {
	d, err := document.Parse(name, data)
	if err != nil {
		return SavedRun{}, err
	}
	file := struct {
		Seed     uint64
		Log      Log
		Plant    string
		Scenario Scenario
		Report   document.Ignored
	}{Seed: 1, Scenario: baseline(name, "from a file")}
	prefix, into := "", any(&file.Scenario)
	if d.Has("scenario") {
		prefix, into = "scenario.", &file
	}
	d.AllowColons(prefix + "script")
	d.Decode(into)
	if err := d.Err(); err != nil {
		return SavedRun{}, err
	}
	if d.Has("report") && !d.Has("seed") {
		d.Reject("report", "this run was saved without its seed and log; add the fields seed and log beside scenario")
	}
	if _, err := ParseLog(string(file.Log)); err != nil && file.Log != "" {
		d.Reject("log", err.Error())
	}
	if file.Scenario.scripted() {
		file.Scenario.useScriptDefaults(func(field string) bool { return d.Sets(prefix + field) })
	}
	if s := &file.Scenario; s.Quiet > s.Duration && !d.Sets(prefix+"quiet") {
		s.Quiet = s.Duration / 2
	}
	for _, problem := range file.Scenario.problems() {
		if e, ok := errors.AsType[*fieldError](problem); ok {
			d.Reject(prefix+e.field, e.text)
		}
	}
	if err := d.Err(); err != nil {
		return SavedRun{}, err
	}
	return SavedRun{file.Seed, file.Log, file.Plant, file.Scenario}, nil
}

// Lengthen changes the simulated length. If needed it shortens the quiet part to half of
// that.
func (s *Scenario) Lengthen(d time.Duration) error {
	s.Duration, s.length = Duration(d), Duration(d)
	s.Quiet = min(s.Quiet, s.Duration/2)
	return s.Validate()
}
