package copies

import (
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// server is one run of a store's server. Its connections break when another server replaces it.
type server struct {
	*store.Memory
	downTo, pausedTo int64

	// What the checks know about its data.
	head     *store.Head
	end      *entry             // nil: it holds no log
	shadow   *registry.Registry // after end; nil: not built yet
	renewals map[core.SessionID]renewal
	// unordered means that an assumption is broken, so that its tokens may be lower than earlier ones.
	unordered bool
}

func (w *World) newIdentity() string {
	w.servers++
	return fmt.Sprint("server-", w.servers)
}

func emptyServer(identity string) *server {
	return &server{Memory: &store.Memory{Identity: identity}, head: store.NewHead(), renewals: map[core.SessionID]renewal{}}
}

// clone returns a server with the data that v holds now.
func (v *server) clone(identity string) *server {
	c := &server{Memory: v.Clone(), head: v.head, end: v.end, renewals: maps.Clone(v.renewals), unordered: v.unordered}
	c.Identity = identity
	return c
}

// usable reports whether the log was accepted on this server, and is open.
func (v *server) usable() bool {
	return v.head.Lead.GetIdentity() == v.Identity && v.head.Lead.Closed == ""
}

func (v *server) cells(from, to string) []store.Cell {
	sight, err := v.Look(store.Range{From: from, To: to, Bytes: math.MaxInt, Most: math.MaxInt})
	must(err)
	return sight.Cells
}

func (w *World) serves(v *server) bool { return (v == w.primary || v == w.former) && w.Now >= v.downTo }

// change makes a change on a server, and shows its effect to the checks.
func (w *World) change(v *server, c *store.Change) uint64 {
	version, err := v.Change(c)
	must(err)
	w.Digest.Words(uint64(w.Now), version)
	if version == 0 {
		return 0
	}
	if w.episode != nil {
		w.episode.startCountdowns(c)
	}
	for _, cell := range c.Write {
		w.Digest.Text(cell.Name)
		if id, number, ok := parseRenewal(cell.Name); ok {
			w.noteRenewal(v, id, number)
		} else if strings.HasPrefix(cell.Name, "r/z/") {
			w.probe("hint written")
		} else if strings.HasPrefix(cell.Name, "e/") {
			e := &store.Entry{}
			must(proto.Unmarshal(cell.Value, e))
			w.Digest.Bytes(e.Chain)
			w.follow(v, e)
		}
	}
	if c.Head != nil {
		v.head = &store.Head{}
		must(proto.Unmarshal(c.Head, v.head))
	}
	if c.Notify {
		w.notify(c.Head != nil && v.head.Lead.GetClosed() == "", core.NodeID(v.head.Lead.GetHolder()))
	}
	return version
}

// notify tells the copies of a change. The author of an append hears of it only now and then, as after a new subscription.
func (w *World) notify(appended bool, author core.NodeID) {
	for _, c := range w.copies {
		if appended && c.id == author && !chance(c.Rand, 10) {
			continue
		}
		if chance(c.Rand, w.mix.notified) {
			w.After(between(c.Rand, 0, w.mix.latency), func() {
				c.receive(log.Input{Message: &log.Message{From: c.id, To: c.id, Written: &log.Written{}}})
			})
		}
	}
}

// parseRenewal reads the name r/SESSION/NUMBER.
func parseRenewal(name string) (id core.SessionID, number uint64, ok bool) {
	first, second, _ := strings.Cut(strings.TrimPrefix(name, "r/"), "/")
	session, err := strconv.ParseUint(first, 16, 64)
	if err != nil || !strings.HasPrefix(name, "r/") {
		return 0, 0, false
	}
	number, err = strconv.ParseUint(second, 16, 64)
	return core.SessionID(session), number, err == nil
}
