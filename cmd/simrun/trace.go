package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/internal/text/duration"
)

// traceFlags select lines of a history. Each of them implies --trace.
type traceFlags struct {
	on          bool
	only, about []string
	from, to    time.Duration
}

var traceKinds = []string{"events", "clocks", "leases", "keepalives", "messages"}

// maxTraceNames is how many names --trace-about takes.
const maxTraceNames = 100

func (f *traceFlags) register(cmd *cobra.Command, usage string) {
	flags := cmd.Flags()
	flags.BoolVar(&f.on, "trace", false, usage)
	flags.StringSliceVar(&f.only, "trace-only", nil, "print only these kinds of lines of the history: "+strings.Join(traceKinds, ", "))
	flags.StringSliceVar(&f.about, "trace-about", nil, "print only the lines of the history that name one of these, like m2,replica-1")
	flags.DurationVar(&f.from, "trace-from", 0, "print the history from this simulated time on")
	flags.DurationVar(&f.to, "trace-to", 0, "print the history up to this simulated time")
}

// check validates the flags, and turns the trace on if one of them is set.
func (f *traceFlags) check(cmd *cobra.Command) error {
	f.on = f.on || slices.ContainsFunc([]string{"trace-only", "trace-about", "trace-from", "trace-to"}, cmd.Flags().Changed)
	if !cmd.Flags().Changed("trace-to") {
		f.to = math.MaxInt64
	}
	for _, kind := range f.only {
		if !slices.Contains(traceKinds, kind) {
			return fmt.Errorf("--trace-only %q: want one of %s", kind, strings.Join(traceKinds, ", "))
		}
	}
	switch {
	case len(f.about) > maxTraceNames || slices.Contains(f.about, ""):
		return fmt.Errorf("--trace-about: want 1 to %d names of members, replicas or scopes, like m2,replica-1", maxTraceNames)
	case f.from < 0 || f.to < f.from:
		return errors.New("--trace-from must not be negative, and --trace-to must not be before it")
	}
	return nil
}

// history writes the selected lines of a history. It must be given whole lines, and flushed.
type history struct {
	*traceFlags
	out   *bufio.Writer
	names *regexp.Regexp // nil: any line
}

func (f *traceFlags) history(w io.Writer) *history {
	h := &history{traceFlags: f, out: bufio.NewWriter(w)}
	if len(f.about) > 0 {
		var names []string
		for _, name := range f.about {
			names = append(names, regexp.QuoteMeta(strings.ToValidUTF8(name, "?")))
		}
		h.names = regexp.MustCompile(`(^|[^\w/-])(` + strings.Join(names, "|") + `)($|[^\w/-])`)
	}
	return h
}

func (h *history) Write(text []byte) (int, error) {
	for line := range bytes.Lines(text) {
		if !h.selects(string(line)) {
			continue
		}
		if _, err := h.out.Write(line); err != nil {
			return 0, err
		}
	}
	return len(text), nil
}

func (h *history) selects(line string) bool {
	when, text, _ := strings.Cut(strings.TrimSpace(line), "  ")
	at, err := duration.Parse(when)
	if err != nil {
		return true // a heading
	}
	kind := traceKindOf(text)
	// The rates with which the clocks start matter at any later time.
	return (at >= h.from || kind == "clocks") && at <= h.to &&
		(len(h.only) == 0 || slices.Contains(h.only, kind)) && (h.names == nil || h.names.MatchString(text))
}

var tracedMessage = regexp.MustCompile(`^\S+ -> \S+ (?:sent|delivered): ((?:acknowledgement of )?keepalive )?`)

func traceKindOf(text string) string {
	switch m := tracedMessage.FindStringSubmatch(text); {
	case m != nil && m[1] != "":
		return "keepalives"
	case m != nil:
		return "messages"
	case strings.HasPrefix(text, "the lease of "):
		return "leases"
	case strings.HasPrefix(text, "the clock of "), strings.Contains(text, "the clock rate changes"):
		return "clocks"
	}
	return "events"
}
