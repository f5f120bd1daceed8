package store

import (
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
)

// Hints are cells through which the copies in direct mode help each other to be quicker. They are not part of the
// registry: a fetch may miss the last ones, and any of them may be deleted. They sort after renewalsLast.
// Their names have no further slash, because a driver may recognise renewals by it.
const hintsBegin = renewalsLast + "/"

func (r *Renew) composeHints(change *Change) {
	for _, h := range r.Hints {
		change.Write = append(change.Write, Cell{hintsBegin + h.Name, h.Value})
	}
	if len(r.Countdowns) > 0 {
		change.Countdowns = map[string]time.Duration{}
	}
	for _, name := range core.SortedKeys(r.Countdowns) {
		change.Write = append(change.Write, Cell{hintsBegin + name, []byte{1}})
		change.Countdowns[hintsBegin+name] = r.Countdowns[name]
	}
	for _, name := range r.DropHints {
		change.Drop = append(change.Drop, [2]string{hintsBegin + name, hintsBegin + name + "!"})
	}
}

func (r *Reply) takeHints(cells []Cell) {
	for _, c := range cells {
		if name, ok := strings.CutPrefix(c.Name, hintsBegin); ok {
			r.Hints = append(r.Hints, Cell{name, c.Value})
		}
	}
}
