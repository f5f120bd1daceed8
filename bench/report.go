package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"
)

// figure is what is measured: a line of the table for each system.
type figure struct {
	What   string  `json:"what"`
	Unit   string  `json:"unit"`
	Higher bool    `json:"higherIsBetter,omitempty"`
	By     string  `json:"by,omitempty"` // the figure is a point of a curve over this
	At     float64 `json:"at,omitempty"`
}

func (f figure) title() string {
	if f.By == "" {
		return f.What + ", " + f.Unit
	}
	return fmt.Sprintf("%s, %v %s, %s", f.What, f.At, f.By, f.Unit)
}

// result is what one system did.
type result struct {
	Row    string `json:"row"`
	System string `json:"system"`
	figure
	Samples []float64 `json:"samples"`
	// Ratio says how many times better the first system of the run did; 0: there is none to compare with.
	Ratio  float64 `json:"ratio,omitempty"`
	Median float64 `json:"median"`
	P99    float64 `json:"p99,omitempty"` // of 100 samples or more
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// report collects the results of a run.
type report struct {
	Began    time.Time           `json:"began"`
	Machine  string              `json:"machine"`
	Quick    bool                `json:"quick,omitempty"`
	AllRows  bool                `json:"allRows,omitempty"`
	Systems  map[string]string   `json:"systems"` // their versions and settings
	Settings string              `json:"settings"`
	Commit   string              `json:"commit"`
	Flags    string              `json:"flags"`
	Order    []string            `json:"order"`    // of the systems; others are compared with the first
	Changed  map[string][]string `json:"changed"`  // by row: the settings of each kind of cluster
	Finished []string            `json:"finished"` // the rows that did not fail
	Results  []*result           `json:"results"`
	Remarks  []string            `json:"remarks,omitempty"` // what was skipped or failed

	mu  sync.Mutex
	row string // the one that is measured
}

// allRows takes the place of a row in a remark on the whole run.
const allRows = "all rows"

func (r *report) describe(b *bench) {
	r.Began, r.Quick = time.Now().UTC().Truncate(time.Second), b.quick
	r.Commit, r.Flags, r.Changed = commit(), b.flags(), map[string][]string{}
	busy := busyShare()
	r.Machine = fmt.Sprintf("%s, %.0f%% busy at the start", hardware(), 100*busy)
	if busy > maxBusyShare {
		r.remark(allRows, "this machine has other work, which distorts the results; stop that work and measure again")
	}
	r.Systems = map[string]string{}
	for _, s := range b.systems {
		r.Systems[s.name] = fmt.Sprintf("%s; smallest TTL %v", s.version, s.minTTL)
		r.Order = append(r.Order, s.name)
	}
	r.Settings = "three servers each on this machine, with default timing unless stated; leaderd uses mutual TLS, etcd plain HTTP"
	if !b.quick && b.percent != 100 {
		r.Settings += fmt.Sprintf("; %d%% of the repetitions", b.percent)
	}
}

// add notes what a system did. Without samples it shows that there should be some.
func (r *report) add(system string, f figure, samples ...float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, x := range r.Results {
		if x.Row == r.row && x.System == system && x.figure == f {
			x.Samples = append(x.Samples, samples...)
			return
		}
	}
	r.Results = append(r.Results, &result{Row: r.row, System: system, figure: f, Samples: samples})
}

func (r *report) remark(row, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Remarks = append(r.Remarks, row+": "+text)
	fmt.Fprintln(os.Stderr, "bench:", row+":", text)
}

// finish works out what is told of the samples.
func (r *report) finish() {
	for _, x := range r.Results {
		s := slices.Sorted(slices.Values(x.Samples))
		if len(s) == 0 {
			continue
		}
		x.Median, x.Min, x.Max = (s[(len(s)-1)/2]+s[len(s)/2])/2, s[0], s[len(s)-1]
		if len(s) >= 100 {
			x.P99 = s[len(s)*99/100]
		}
	}
	for _, x := range r.Results {
		i := slices.IndexFunc(r.Results, func(y *result) bool { return y.System == r.Order[0] && y.Row == x.Row && y.figure == x.figure })
		if i < 0 || x.System == r.Order[0] || x.Median == 0 || r.Results[i].Median == 0 {
			continue
		}
		if x.Ratio = x.Median / r.Results[i].Median; x.Higher {
			x.Ratio = 1 / x.Ratio
		}
	}
}

func (r *report) write(out string) error {
	r.finish()
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	text, err := os.Create(filepath.Join(out, "bench.txt"))
	if err != nil {
		return err
	}
	defer text.Close()
	r.print(io.MultiWriter(os.Stdout, text))
	return firstError(os.WriteFile(filepath.Join(out, "bench.json"), data, 0o644), text.Close(), r.plotAll(out), plotFailover(out, r.Results))
}

// plotAll draws what was measured at several points.
func (r *report) plotAll(out string) error {
	curves := map[figure][]*result{}
	for _, x := range r.Results {
		if x.By != "" {
			curve := x.figure
			curve.At = 0
			curves[curve] = append(curves[curve], x)
		}
	}
	for _, points := range curves {
		if err := plot(out, points); err != nil {
			return err
		}
	}
	return nil
}

func (r *report) print(to io.Writer) {
	fmt.Fprintf(to, "%s, commit %s, %s\n%s\n", r.Began.Format(time.RFC3339), r.Commit, r.Machine, r.Settings)
	for _, name := range slices.Sorted(maps.Keys(r.Systems)) {
		fmt.Fprintf(to, "%s: %s\n", name, r.Systems[name])
	}
	fmt.Fprintf(to, "ratio: how many times better %s did; p99 of 100 samples or more\n", r.Order[0])
	table := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	var last figure
	var row string
	for _, x := range r.inOrder() {
		if x.Row != row {
			row, last = x.Row, figure{}
			fmt.Fprintln(table)
			for _, settings := range r.Changed[row] {
				fmt.Fprintf(table, "node settings of %s: %s\n", row, settings)
			}
			fmt.Fprintln(table, row+"\tsystem\tratio\tmedian\tp99\trange\tn")
		}
		name := x.title()
		if x.figure == last {
			name = ""
		}
		last = x.figure
		if len(x.Samples) == 0 {
			fmt.Fprintf(table, "%s\t%s\t-\t-\t-\t-\t0\n", name, x.System)
			continue
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s - %s\t%d\n", name, x.System, known(x.Ratio), short(x.Median), known(x.P99), short(x.Min), short(x.Max), len(x.Samples))
	}
	_ = table.Flush() // as with fmt.Fprint
	for _, m := range r.Remarks {
		fmt.Fprintln(to, m)
	}
}

// inOrder has all systems of a figure side by side.
func (r *report) inOrder() (all []*result) {
	for _, x := range r.Results {
		if slices.Contains(all, x) {
			continue
		}
		begin := len(all)
		for _, y := range r.Results {
			if y.Row == x.Row && y.figure == x.figure {
				all = append(all, y)
			}
		}
		slices.SortFunc(all[begin:], func(a, b *result) int {
			return cmp.Compare(r.place(a.System), r.place(b.System))
		})
	}
	return all
}

// place is a system's in the table. One that is a mode of another follows it.
func (r *report) place(system string) int {
	if i := slices.Index(r.Order, system); i >= 0 {
		return 2 * i
	}
	if i := slices.IndexFunc(r.Order, func(s string) bool { return strings.HasPrefix(system, s) }); i >= 0 {
		return 2*i + 1
	}
	return 2 * len(r.Order)
}

// known is short where there is something.
func known(x float64) string {
	if x == 0 {
		return "-"
	}
	return short(x)
}

// short has three digits that count.
func short(x float64) string {
	switch {
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	case x > 0 && x < 0.1:
		return fmt.Sprintf("%.3f", x)
	}
	return fmt.Sprintf("%.2f", x)
}
