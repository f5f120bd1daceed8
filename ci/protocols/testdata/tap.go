package registry

// The recorder adds this file to the registry of a release and of the working tree. It writes every applied entry to the file that
// LEADERSHIP_TAP names, with the id of the entry before it. Registries with the same history share their entries.

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"os"
	"reflect"
	"strings"
	"sync"

	"github.com/omnirelay/leadership/core/logpb"
)

const maxTappedEntries, maxTappedBytes = 1000, 128 << 10 // of one history

type tapPosition struct {
	id             uint64
	entries, bytes int
	limits         string
}

type tappedEntry struct {
	ID, Parent, Index, Term uint64
	Payload                 []byte
	Members                 []Members
	Limits                  string
}

var (
	tapWritten, tapSnapshots sync.Map
	tapPath                  = os.Getenv("LEADERSHIP_TAP")
	tapFile, tapError        = os.OpenFile(tapPath, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
)

func (g *Registry) Apply(index, term uint64, payload []byte) (*Outcome, error) {
	g.tapEntry(tappedEntry{Index: index, Term: term, Payload: payload})
	return g.untappedApply(index, term, payload)
}

func (g *Registry) ApplyMembers(index uint64, payload []byte, before, after Members) (*Outcome, error) {
	g.tapEntry(tappedEntry{Index: index, Payload: payload, Members: []Members{before, after}})
	return g.untappedApplyMembers(index, payload, before, after)
}

func (g *Registry) Snapshot() *logpb.State {
	s := g.untappedSnapshot()
	if tapPath != "" {
		tapSnapshots.Store(tapKey(s), g.tap)
	}
	return s
}

func Restore(s *logpb.State, maxVersion uint32) (*Registry, error) {
	g, err := untappedRestore(s, maxVersion)
	if g != nil {
		at, _ := tapSnapshots.LoadOrStore(tapKey(s), tapPosition{entries: maxTappedEntries})
		g.tap = at.(tapPosition)
	}
	return g, err
}

func tapKey(s *logpb.State) [3]any { return [3]any{s.Revision, s.Changes, string(s.AuditHead)} }

func (g *Registry) tapEntry(e tappedEntry) {
	at := &g.tap
	if at.entries, at.bytes = at.entries+1, at.bytes+len(e.Payload); tapPath == "" || at.entries > maxTappedEntries || at.bytes > maxTappedBytes {
		return
	}
	if limits := g.tapLimits(); limits != at.limits {
		e.Limits, at.limits = limits, limits
	}
	h := fnv.New64a()
	fmt.Fprint(h, at.id, e.Index, e.Term, e.Members, e.Limits, string(e.Payload))
	e.Parent, e.ID, at.id = at.id, h.Sum64(), h.Sum64()
	if _, written := tapWritten.LoadOrStore(e.ID, true); !written {
		if err := json.NewEncoder(tapFile).Encode(e); err != nil {
			panic(fmt.Sprint(tapError, err))
		}
	}
}

// tapLimitFields names the field of each limit, first up to release 0.9 and then in later ones. Older releases lack some of them.
var tapLimitFields = map[string][2]string{
	"Sessions": {"mostSessions", "m.MaxSessions"}, "Scopes": {"mostScopes", "m.MaxScopes"},
	"Leads": {"mostLeads", "m.MaxLeads"}, "Elections": {"mostElections", "m.MaxElections"},
	"Replies": {"replies.limit", "m.Replies.Limit"}, "History": {"history.limit", "m.History.Limit"},
	"JobBytes": {"jobs.limit", "m.Jobs.MaxBytes"}, "JobKeys": {"jobs.keys", "m.Jobs.MaxKeys"},
}

// tapLimits reads the limits from their fields, because tests set those directly.
func (g *Registry) tapLimits() string {
	limits := map[string]int64{}
	for name, paths := range tapLimitFields {
		for _, path := range paths {
			v := reflect.ValueOf(g)
			for field := range strings.SplitSeq(path, ".") {
				if v.IsValid() {
					v = reflect.Indirect(v).FieldByName(field)
				}
			}
			if v.CanInt() {
				limits[name] = v.Int()
			}
		}
	}
	text, _ := json.Marshal(limits)
	return string(text)
}
