// Command testreport reads the output of go test -json, and prints the result of each package as soon as it has finished.
// Plain go test holds results back to print them in the order of its arguments. The caller must check the exit code of go test.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

// event is one line of go test -json.
type event struct{ Action, Package, Test, Output string }

func main() {
	if err := report(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func report(in io.Reader, out io.Writer) error {
	r := reporter{out: out, held: map[string][]event{}}
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		r.read(line)
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
	}
	for _, unfinished := range slices.Sorted(maps.Keys(r.held)) {
		r.print(r.held[unfinished])
	}
	return nil
}

type reporter struct {
	out  io.Writer
	held map[string][]event // the events of each package that is running
}

func (r reporter) read(line []byte) {
	var e event
	switch {
	case json.Unmarshal(line, &e) != nil:
		fmt.Fprintf(r.out, "%s", line)
	case e.Package == "": // the compiler
		fmt.Fprint(r.out, e.Output)
	case e.Test == "" && (e.passed() || e.Action == "fail"):
		events := r.held[e.Package]
		if e.passed() {
			events = events[max(len(events)-1, 0):] // the line with the result
		}
		r.print(events)
		delete(r.held, e.Package)
	default:
		r.held[e.Package] = append(r.held[e.Package], e)
	}
}

func (e event) passed() bool { return e.Action == "pass" || e.Action == "skip" }

// print writes the output of each test that failed or never ended in one piece, and then that of the package itself.
func (r reporter) print(events []event) {
	output := map[string][]string{}
	for _, e := range events {
		if e.passed() {
			delete(output, e.Test)
		} else if !isProgress(e.Output) {
			output[e.Test] = append(output[e.Test], e.Output)
		}
	}
	own := output[""]
	delete(output, "")
	for _, test := range slices.Sorted(maps.Keys(output)) {
		fmt.Fprint(r.out, strings.Join(output[test], ""))
	}
	fmt.Fprint(r.out, strings.Join(own, ""))
}

func isProgress(line string) bool {
	return strings.HasPrefix(line, "=== PAUSE") || strings.HasPrefix(line, "=== CONT")
}
