// Package plants is not for use outside this module. It holds injected bugs, which prove that the checks work. Each is
// a small file that says what breaks and what must catch it, with a diff without line numbers. leaderd, omnirelay and
// the libraries never contain these bugs. The program in weave adds them to builds of simrun and of tests, and [On]
// turns one of them on.
package plants

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
)

//go:embed *.plant
var files embed.FS

// On names the plant that is turned on in this process; empty: none. Set it before anything
// runs.
var On = os.Getenv("LEADERSHIP_PLANT")

// woven is set by a file that exists only in a build with plants.
var woven bool

// Plant is one bug.
type Plant struct {
	Name  string
	File  string // that it was read from
	About string // what breaks, in one sentence
	// Trials are how the simulator catches it.
	Trials []Trial
	Test   string // a test of core that catches it; empty: none is named
	Why    string // why there is no trial; empty: there are trials
	Hunks  []Hunk
}

// Trial says where the simulator catches a plant.
type Trial struct {
	Properties []string // any of these must fire; empty: any at all
	Log        string
	Scenario   string
	Seeds      int // how many may be needed
	Likely     int // the seed to try first; 0: none
}

// Hunk changes adjacent lines of a file.
type Hunk struct {
	File  string // from the root of the module
	Lines []Line
}

// Line is one line of a hunk: context (' '), removed ('-') or added ('+').
type Line struct {
	Kind byte
	Text string
	At   int // its line number in the plant's file
}

// Woven returns an error in a build without plants.
func Woven() error {
	if !woven {
		return errors.New("this build of simrun contains no injected bugs, because go install and go build cannot add them, " +
			"and make build leaves them out while one is stale; " +
			"use the simrun from a release archive, or run make build in a clone and use bin/simrun")
	}
	return nil
}

// TurnOn turns a plant on for everything that this process runs from now on.
func TurnOn(name string) error {
	if err := Woven(); err != nil {
		return err
	}
	all, err := All()
	if err != nil {
		return err
	}
	for i := range all {
		if all[i].Name == name {
			On = name
			return nil
		}
	}
	return fmt.Errorf("no plant is named %q; simrun selftest --list shows them", name)
}

// All lists the plants that this build knows, by name.
func All() ([]Plant, error) {
	names, err := fs.Glob(files, "*.plant")
	if err != nil {
		return nil, err
	}
	all := make([]Plant, len(names))
	for i, name := range names {
		text, err := files.ReadFile(name)
		if err != nil {
			return nil, err
		}
		if all[i], err = Parse("sim/plants/"+name, string(text)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

var (
	byProperty = regexp.MustCompile(`^Caught by (\w+(?: or \w+)*) on (raft|cas|direct) in (\S+) within (\d+) seeds(?:, such as seed (\d{1,9}))?\.$`)
	byTest     = regexp.MustCompile(`^Caught by (Test\w+)\.$`)
	byNothing  = regexp.MustCompile(`^Not caught by the simulator: (.+)$`)
)

// untried are the trials of a plant whose file does not say what catches it.
var untried = []Trial{{Log: "raft", Scenario: "default", Seeds: 60}, {Log: "cas", Scenario: "default", Seeds: 60}}

// Parse reads a plant's file: sentences, and a diff. The output of git diff works; of its
// headers only "--- FILE" and "@@" count.
func Parse(file, text string) (Plant, error) {
	p := Plant{Name: strings.TrimSuffix(path.Base(file), ".plant"), File: file}
	head, diff := text, ""
	if i := strings.Index("\n"+text, "\n--- "); i >= 0 {
		head, diff = text[:i], text[i:]
	}
	for _, line := range strings.Split(head, "\n") {
		if err := p.say(line); err != nil {
			return p, fmt.Errorf("%s: %w", file, err)
		}
	}
	if len(p.Trials) == 0 && p.Why == "" {
		p.Trials = untried
	}
	if err := p.change(diff, strings.Count(head, "\n")+1); err != nil {
		return p, fmt.Errorf("%s:%w", file, err)
	}
	if len(p.Hunks) == 0 {
		return p, fmt.Errorf("%s: it changes nothing; want --- FILE, and then lines that begin with -, + or a blank", file)
	}
	return p, nil
}

// say parses a line above the diff.
func (p *Plant) say(line string) error {
	switch m := byProperty.FindStringSubmatch(line); {
	case m != nil:
		seeds, err := strconv.Atoi(m[4])
		likely, _ := strconv.Atoi(m[5]) // it is optional
		p.Trials = append(p.Trials, Trial{Properties: strings.Split(m[1], " or "), Log: m[2], Scenario: m[3], Seeds: seeds, Likely: likely})
		return err
	case byTest.MatchString(line):
		p.Test = byTest.FindStringSubmatch(line)[1]
	case byNothing.MatchString(line):
		p.Why = byNothing.FindStringSubmatch(line)[1]
	case strings.HasPrefix(line, "Caught by"):
		return fmt.Errorf("%q: want %q or %q", line, "Caught by Agreement or Durable on raft in crashes within 10 seeds.", "Caught by TestOfCore.")
	case strings.HasPrefix(line, "diff --git "), strings.HasPrefix(line, "index "):
	default:
		p.About = strings.TrimSpace(p.About + " " + line)
	}
	return nil
}

// change parses the diff; at is the line number of its first line. An empty line ends a hunk.
func (p *Plant) change(diff string, at int) error {
	file, within := "", false
	for i, line := range strings.Split(diff, "\n") {
		switch name, named := strings.CutPrefix(line, "--- "); {
		case named:
			file, within = strings.TrimPrefix(strings.TrimSpace(name), "a/"), false
			continue
		case strings.HasPrefix(line, "+++ "), strings.HasPrefix(line, "diff --git "), strings.HasPrefix(line, "index "), strings.HasPrefix(line, "@@"), line == "":
			within = false
			continue
		case !strings.ContainsRune(" -+", rune(line[0])):
			return fmt.Errorf("%d: %q begins neither with - nor with + nor with a blank", at+i, line)
		}
		if !within {
			p.Hunks = append(p.Hunks, Hunk{File: file})
			within = true
		}
		h := &p.Hunks[len(p.Hunks)-1]
		h.Lines = append(h.Lines, Line{Kind: line[0], Text: line[1:], At: at + i})
	}
	return nil
}
