package copies

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
)

// success is a run that has done the work of a key.
type success struct {
	by       *appCopy
	fence    uint64
	recorded *entry // a log with this entry has its record; nil: the copy got no confirmation
}

func (w *World) noteSuccess(c *appCopy, fence uint64) {
	w.successes[c.key] = append(w.successes[c.key], &success{by: c, fence: fence})
}

func (w *World) noteRecorded(c *appCopy, fence uint64) {
	all := w.successes[c.key]
	if i := slices.IndexFunc(all, func(s *success) bool { return s.by == c && s.fence == fence }); i >= 0 {
		w.probe("job completed")
		all[i].recorded = c.seen.applied
	}
}

// checkRun checks that a key is skipped only after a success, and runs again only if the record of that was lost.
func (w *World) checkRun(c *appCopy, fence uint64, r *core.Result) {
	if r.Completed {
		w.probe("job skipped")
		if len(w.successes[c.key]) == 0 {
			w.failf(check.RunOnceProperty, jobScope, "%s counts as completed, but no run of it has succeeded", c.key)
		}
		return
	}
	for _, s := range w.successes[c.key] {
		switch {
		case r.Code != "" || s.recorded == nil || fence <= s.fence:
		case c.seen.applied.includes(s.recorded):
			w.failf(check.RunOnceProperty, jobScope, "%s runs under fence %d, although its success under %d is recorded", c.key, fence, s.fence)
		default:
			w.probe("job ran again after a loss")
		}
	}
}
