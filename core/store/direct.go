package store

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
)

// DirectCluster is [core.DirectCluster], for drivers.
const DirectCluster = core.DirectCluster

// Renewal is the latest keepalive of a session in direct mode.
type Renewal struct {
	Session core.SessionID
	Number  uint64
	WallNs  int64 // the writer's wall clock; no lease depends on it
}

// Renew changes the cells through which the processes in direct mode show that they are alive. It does not touch the
// head, so concurrent calls do not compete, and its reply has no lead record.
type Renew struct {
	// Identity is the server on which to write. On another one the call is refused. Empty means any server.
	Identity string
	// Renewals replace those of their sessions that have lower numbers.
	Renewals []Renewal
	// Exit is a witness's exit key to add; empty: none.
	Exit string
	// DropSessions and DropExits name the renewals and the exit keys to delete.
	DropSessions []core.SessionID
	DropExits    []string
	// Hints replace those with the same names, and DropHints names others to delete.
	Hints     []Cell
	DropHints []string
	// Countdowns are hints without content that the server may drop after their duration; see [Change].
	Countdowns map[string]time.Duration
}

// These cells sort right after the entries, so that one look reads both.
const (
	renewalsBegin = "r/"
	exitsBegin    = "r/x/"
	renewalsLast  = "r/z" // a cell that shows that a look was not cut short
	renewalsEnd   = "r0"
)

func renewalName(session core.SessionID, number uint64) string {
	return fmt.Sprintf("r/%016x/%016x", uint64(session), number)
}

func exitName(key string) string {
	return fmt.Sprintf("%s%.16x", exitsBegin, sha256.Sum256([]byte(key)))
}

func (client *Client) direct() bool { return client.Cluster == DirectCluster }

// otherCluster refuses the log of the cluster found.
func (client *Client) otherCluster(found string) error {
	switch {
	case client.direct():
		return Unfitf("this registry belongs to the cluster of nodes %q, so direct mode cannot use it: "+
			"connect to those nodes, or choose another schema or prefix", found)
	case found == DirectCluster:
		return Unfitf("this registry is in direct mode, so nodes cannot use it: choose another schema or prefix, " +
			"and move the registry there with leaderd backup --store URL --close and leaderd restore")
	}
	return Unfitf("this is the log of cluster %q, not of %q: choose another place, or the right clusterId", found, client.Cluster)
}

// continues reports whether an append continues the hash chain of a log. After lost writes, another history can reach
// the position that the writer knows.
func (a *Append) continues(l *Lead) bool {
	e := a.Entries[0]
	return bytes.Equal(e.Chain, ChainEntry(l.GetChain(), e.Index, e.Term, e.Data))
}

// composeDirect adds what a change of the head needs in direct mode.
func composeDirect(change *Change, h *Head, c *Call) {
	change.Notify = c.Append != nil || c.Close != nil
	if c.Append != nil && c.Append.Adopt {
		change.Write = append(change.Write, Cell{renewalsLast, []byte{1}})
	}
	if change.Trail != nil && c.Replace == nil && h.Published > keepRecords {
		change.TrimTrailTo = h.Published - keepRecords
	}
}

func (l *link) renew(r *Renew) (*Reply, error) {
	change := &Change{Server: r.Identity, Notify: r.Exit != ""}
	if r.Identity == "" {
		sight, _, err := l.look(Range{})
		if err != nil {
			return nil, err
		}
		change.Server = sight.Server
	}
	for _, n := range r.Renewals {
		name := renewalName(n.Session, n.Number)
		change.Write = append(change.Write, Cell{name, strconv.AppendInt(nil, n.WallNs, 10)})
		change.Drop = append(change.Drop, [2]string{renewalName(n.Session, 0), name})
	}
	if r.Exit != "" {
		change.Write = append(change.Write, Cell{exitName(r.Exit), []byte(r.Exit)})
	}
	for _, id := range r.DropSessions {
		change.Drop = append(change.Drop, [2]string{renewalName(id, 0), renewalName(id+1, 0)})
	}
	for _, key := range r.DropExits {
		change.Drop = append(change.Drop, [2]string{exitName(key), exitName(key) + "!"})
	}
	r.composeHints(change)
	version, err := l.Change(change)
	if version == 0 {
		return &Reply{Status: Refused, Text: "another server answers"}, err
	}
	return &Reply{Status: OK, Identity: change.Server}, err
}

// takeRenewals adds all renewals and exit keys to the reply of a fetch. cells are those that its look returned after the
// entries. If that look was cut short, further looks read the rest.
func (l *link) takeRenewals(r *Reply, cells []Cell) error {
	r.Renewals = map[core.SessionID]Renewal{}
	for from := renewalsBegin; ; {
		for i, c := range cells {
			if c.Name >= renewalsLast {
				r.takeHints(cells[i:])
				return nil
			}
			if err := r.takeRenewal(c); err != nil {
				return err
			}
			from = c.Name + "!"
		}
		sight, err := l.Look(Range{From: from, To: renewalsEnd, Bytes: pieceBytes, Most: maxCells})
		switch {
		case err != nil:
			return err
		case sight.Server != r.Identity:
			return errors.New("another server answers")
		case len(sight.Cells) == 0:
			return nil
		}
		cells = sight.Cells
	}
}

func (r *Reply) takeRenewal(c Cell) error {
	if strings.HasPrefix(c.Name, exitsBegin) && c.Name == exitName(string(c.Value)) {
		r.Exits = append(r.Exits, string(c.Value))
		return nil
	}
	first, second, _ := strings.Cut(strings.TrimPrefix(c.Name, renewalsBegin), "/")
	session, _ := strconv.ParseUint(first, 16, 63) // the comparison of the names finds these errors
	number, _ := strconv.ParseUint(second, 16, 64)
	wall, err := strconv.ParseInt(string(c.Value), 10, 64)
	id := core.SessionID(session)
	if err != nil || c.Name != renewalName(id, number) {
		return Unfitf("the cell %q is not a renewal: use the release that wrote it, or stop all copies and delete it", c.Name)
	}
	r.Renewals[id] = Renewal{id, number, wall} // the highest number comes last
	return nil
}
