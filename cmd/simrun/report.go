package main

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/sim"
	"github.com/omnirelay/leadership/sim/check"
)

// output says where a command writes. With --report, standard output holds only the report, and the text for people
// goes to standard error.
type output struct {
	text, report io.Writer
	format       string // json or junit; empty: no report
}

const reportUsage = "print only a report on standard output, json or junit; the usual text goes to standard error"

func newOutput(cmd *cobra.Command, format string) (output, error) {
	switch format {
	case "":
		return output{text: cmd.OutOrStdout()}, nil
	case "json", "junit":
		return output{text: cmd.ErrOrStderr(), report: cmd.OutOrStdout(), format: format}, nil
	}
	return output{}, fmt.Errorf("--report %q: want json or junit", format)
}

// printReport prints asJSON, or the findings as JUnit XML.
func (o output) printReport(asJSON any, findings []finding) error {
	var (
		data []byte
		err  error
	)
	switch o.format {
	case "":
		return nil
	case "json":
		data, err = json.MarshalIndent(asJSON, "", "  ")
	case "junit":
		data, err = xml.MarshalIndent(junitOf(findings), "", "  ")
		data = append([]byte(xml.Header), data...)
	}
	if err == nil {
		_, err = fmt.Fprintf(o.report, "%s\n", data)
	}
	if err != nil {
		return ended(exitHarness, "cannot write the report: %v", err)
	}
	return nil
}

// judgedRun is one run in a JSON report. It fails if it violated a property, or if a check of all runs failed.
type judgedRun struct {
	sim.Report
	Result   string
	ExitCode int
	Reason   string `json:",omitempty"`
}

// printRuns prints the report of run and swarm. The findings in shared concern all runs together.
func (o output) printRuns(runs []sim.Report, looked []check.Property, shared []finding) error {
	judged := make([]judgedRun, len(runs))
	var findings []finding
	for i := range runs {
		own := findingOf(&runs[i], looked)
		f := gravest(own, gravest(shared...))
		judged[i], findings = judgedRun{runs[i], f.result(), f.code, f.reason}, append(findings, own)
	}
	return o.printReport(judged, append(findings, shared...))
}

type junitSuite struct {
	XMLName  xml.Name    `xml:"testsuite"`
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Name    string        `xml:"name,attr"`
	Class   string        `xml:"classname,attr"`
	Seconds string        `xml:"time,attr"`
	Failure *junitFailure `xml:"failure"`
}

type junitFailure struct {
	Type    string `xml:"type,attr"`
	Message string `xml:"message,attr"`
}

func junitOf(findings []finding) junitSuite {
	suite := junitSuite{Name: "simrun", Tests: len(findings)}
	for _, f := range findings {
		c := junitCase{Name: f.name, Class: cmp.Or(f.class, "simrun"), Seconds: fmt.Sprintf("%.3f", f.wall.Seconds())}
		if f.code != exitPass {
			suite.Failures++
			c.Failure = &junitFailure{Type: f.property, Message: f.reason}
		}
		suite.Cases = append(suite.Cases, c)
	}
	return suite
}

// makeOutDir creates the directory of --out, if one was given. Commands call it first, so that a bad path does not
// waste a long simulation.
func makeOutDir(dir string) error {
	if dir == "" {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return ended(exitHarness, "--out: %v", err)
	}
	return nil
}

// save writes a file into the directory of --out, unless producing its data failed.
func save(dir, name string, data []byte, err error) error {
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, name), data, 0o644)
	}
	if err != nil {
		return ended(exitHarness, "--out: cannot write %s: %v", name, err)
	}
	return nil
}
