package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Trouble is what is wrong, and what to do about it.
type Trouble struct {
	What string `json:"what"`
	Todo string `json:"todo,omitempty"`
	Code Code   `json:"code"`
	// Severity is the highest among the subjects.
	Severity Severity `json:"severity"`
	// Subjects are the sets, scopes, nodes or other things that have the trouble. The code says which kind they are.
	Subjects []string `json:"subjects,omitempty"`
	// Advisory is true if the trouble does not make "omnirelay status" fail. Its code and severity decide that.
	Advisory bool `json:"advisory,omitempty"`

	unnamed string   // the state of the scopes that an outage counts without naming them, if there are such scopes
	rated   []Series // replaces the series of the subjects, if they differ in severity or count
}

func (t Trouble) String() string {
	return fmt.Sprintf("%s %s: %s; %s", t.Severity, t.Code, t.What, t.Todo)
}

// trouble returns a trouble with the code's usual severity. Empty subjects are left out.
func (c Code) trouble(what, todo string, subjects ...string) Trouble {
	subjects = slices.DeleteFunc(slices.Clone(subjects), func(s string) bool { return s == "" })
	return Trouble{What: what, Todo: todo, Code: c, Severity: codes[c].severity, Subjects: subjects}
}

// topic is one subject of one code. An empty subject stands for the whole cluster, or for the subjects beyond a limit.
type topic struct {
	code    Code
	subject string
}

// Series is one subject of a trouble, as the metric and the alerts show it.
type Series struct {
	Code     Code
	Severity Severity
	Subject  string
	// Count is the number of affected shards, scopes or jobs, and otherwise 1.
	Count int
}

func (t Trouble) series() (all []Series) {
	if t.rated != nil {
		return t.rated
	}
	for _, subject := range t.Subjects {
		all = append(all, Series{t.Code, t.Severity, subject, 1})
	}
	if all == nil {
		return []Series{{t.Code, t.Severity, "", 1}}
	}
	return all
}

// Series returns each code and subject of the troubles once, with its highest severity.
func (v *Verdict) Series() []Series {
	worst := map[topic]Series{}
	for _, t := range v.Troubles {
		for _, s := range t.series() {
			if key := (topic{s.Code, s.Subject}); s.Severity.exceeds(worst[key].Severity) {
				worst[key] = s
			}
		}
	}
	return slices.SortedFunc(maps.Values(worst), func(a, b Series) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Subject, b.Subject))
	})
}

// Fails reports whether "omnirelay status" must exit with an error.
func (v *Verdict) Fails() bool {
	return v.State == Unavailable || slices.ContainsFunc(v.Troubles, func(t Trouble) bool { return !t.Advisory })
}

// add omits repetitions, because every node may have the same trouble.
func (v *Verdict) add(troubles ...Trouble) {
	for _, t := range troubles {
		t.Advisory = t.Severity != Critical && slices.Contains(advisory, t.Code)
		if !slices.ContainsFunc(v.Troubles, func(had Trouble) bool { return had.What == t.What && had.Todo == t.Todo }) {
			v.Troubles = append(v.Troubles, t)
		}
	}
}

func (v *Verdict) addf(code Code, subject, todo, format string, args ...any) {
	v.add(code.trouble(fmt.Sprintf(format, args...), todo, subject))
}
