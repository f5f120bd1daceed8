package client

import (
	"log/slog"
	"sync"

	"github.com/omnirelay/leadership/internal/member/copylink"
)

// This file keeps a long outage from filling the log. The client goes from node to node meanwhile, and finds each of them in turn
// unreachable and without a registrar.

func (w Waiting) isOutage() bool { return w.Obstacle == Unreachable || w.Obstacle == NoRegistrar }

// reporter calls [Options.OnWaiting] for runs and jobs.
type reporter struct {
	o       *Options
	telling sync.Mutex // OnWaiting is never called twice at once
}

// isNews reports whether w adds something to what was told last. A node that names the cause of an outage does so once.
func (r *reporter) isNews(w, told Waiting) bool {
	if w.Detail == changingNodes {
		return false
	}
	if w.isOutage() && told.isOutage() {
		return r.o.Copy == nil && told.Obstacle == Unreachable && w.Obstacle == NoRegistrar
	}
	return !w.same(told)
}

func (r *reporter) tell(w Waiting) {
	if r.o.Copy != nil && w.isOutage() {
		if failure := r.o.Copy.StoreFailure(); failure != "" {
			w.Detail = copylink.DescribeFailure(failure)
		}
	}
	r.telling.Lock()
	defer r.telling.Unlock()
	r.o.OnWaiting(w)
}

// searchLog counts the log lines about attachments since a node last answered. mu guards it.
type searchLog int

// loudLines are those of an ordinary change of nodes: the old one is doubted and left, and a new one attached.
const loudLines = 3

// level returns the level of the next such line.
func (s *searchLog) level(usual slog.Level) slog.Level {
	if *s = min(*s+1, loudLines+1); *s > loudLines {
		return slog.LevelDebug
	}
	return usual
}

// answered reports whether the log has omitted lines, and so needs one about the end of the search.
func (s *searchLog) answered() (omitted bool) {
	omitted, *s = *s > loudLines, 0
	return omitted
}
