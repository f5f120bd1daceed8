package gossip

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/omnirelay/leadership/core"
)

// delegate is what memberlist asks and tells. Most of it is called under memberlist's
// lock: nothing here calls memberlist.
type delegate struct {
	*Gossip
	own *transport // of this member list; Gossip's is replaced when the address changes
}

// NodeMeta is what this member says of itself.
func (d delegate) NodeMeta(int) []byte { return d.profile }

// NotifyAlive refuses who cannot be a member of this mesh.
func (d delegate) NotifyAlive(n *memberlist.Node) (err error) {
	signal(d.stirred)
	defer func() { d.counts.refuseMember(err) }()
	if err := core.CheckMemberID("name", n.Name); err != nil {
		return err
	}
	if n.Addr.To16() == nil || n.Addr.IsUnspecified() || n.Addr.IsMulticast() || n.Port == 0 {
		return fmt.Errorf("its address %x:%d cannot be reached", []byte(n.Addr), n.Port)
	}
	// A version that memberlist does not know would keep all members from full exchanges.
	const ours = memberlist.ProtocolVersion2Compatible
	if n.PMin > ours || n.PMax < ours || n.PCur != ours || n.DMin|n.DMax|n.DCur != 0 {
		return fmt.Errorf("it speaks versions %d to %d of memberlist's protocol, but version %d is required", n.PMin, n.PMax, ours)
	}
	p, err := readProfile(n.Meta)
	if err != nil {
		return err
	}
	return d.roster.admit(n.Name, p)
}

// NotifyMerge refuses a full exchange with another cluster.
func (d delegate) NotifyMerge(nodes []*memberlist.Node) error {
	if len(nodes) > 2*maxMembers {
		return fmt.Errorf("it knows %d members, but the limit is %d", len(nodes), maxMembers)
	}
	for _, n := range nodes {
		if p, err := readProfile(n.Meta); err == nil && p.ClusterId != d.options.ClusterID {
			d.counts.refuseMember(errCluster)
			return fmt.Errorf("%.64q is a member of cluster %q; this is %q", n.Name, p.ClusterId, d.options.ClusterID)
		}
	}
	return nil
}

// NotifyJoin takes a member that is there now.
func (d delegate) NotifyJoin(n *memberlist.Node) {
	if p, err := readProfile(n.Meta); err == nil { // NotifyAlive has refused others
		d.roster.joined(n.Name, n.Address(), p)
	}
}

// NotifyUpdate takes a member that says something else of itself than before.
func (d delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

// NotifyLeave takes a member that is given up or left.
func (d delegate) NotifyLeave(n *memberlist.Node) {
	signal(d.stirred)
	d.roster.gone(n.Name)
}

// NotifyConflict takes that two processes go by one name.
func (d delegate) NotifyConflict(existing, other *memberlist.Node) {
	d.counts.change(func(s *Stats) { s.Conflicts++ })
	say := false
	d.roster.with(existing.Name, func(rec *record) { say = rec.disputes.Allow() })
	if say {
		d.options.Logger.Error("two processes use the same member id in gossip; give each its own id, or stop the older one",
			"member", existing.Name, "address", existing.Address(), "other", other.Address(), "mine", existing.Name == d.options.Name)
	}
}

// NotifyMsg takes a farewell, the only message of our own.
func (d delegate) NotifyMsg(data []byte) {
	if len(data) > 8 {
		d.roster.leaves(string(data[8:]), binary.BigEndian.Uint64(data))
	}
}

// GetBroadcasts adds nothing to a packet. But memberlist has no way to pause its rounds, so a round
// with nothing to say sleeps here, outside all locks, until there may be something. Only such a
// round offers a whole packet: a probe or an answer has used some of it.
func (d delegate) GetBroadcasts(_, room int) [][]byte {
	whole := packetBytes - packetOverhead - len(labelPrefix) - len(d.options.ClusterID)
	if d.keys != nil {
		whole -= gcmOverhead
	}
	if room == whole && await(d.own.context, d.stirred) {
		sleep(d.own.context, d.options.Interval/2) // memberlist works on what came meanwhile
	}
	return nil
}

// Nothing is added to full exchanges, or to the answers to probes.
func (delegate) LocalState(bool) []byte        { return nil }
func (delegate) MergeRemoteState([]byte, bool) {}
func (delegate) AckPayload() []byte            { return nil }

// NotifyPingComplete takes that a member answered memberlist's own probe.
func (d delegate) NotifyPingComplete(n *memberlist.Node, _ time.Duration, _ []byte) {
	d.roster.answered(n.Name)
}

// Write turns a line of memberlist's log into one of ours. Gossip is advice: an error of it is a
// warning here.
func (d delegate) Write(line []byte) (int, error) {
	signal(d.stirred)
	mark, text, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
	text = strings.TrimPrefix(text, "memberlist: ")
	if mark != "[DEBUG]" {
		d.counts.refuseLogged(text)
	}
	id, suspected := strings.CutPrefix(text, "Suspect ") // memberlist has no event for it
	if suspected {
		id, _, _ = strings.Cut(id, " has failed")
		d.roster.suspect(id, 1)
	}
	level := slog.LevelWarn
	switch {
	case mark == "[DEBUG]",
		suspected, strings.HasPrefix(text, "Conflicting address for "), // said by us
		strings.HasSuffix(text, errEnded.Error()): // it takes a while until everybody knows who left
		level = slog.LevelDebug
	case mark == "[INFO]":
		level = slog.LevelInfo
	}
	if ctx := context.Background(); d.options.Logger.Enabled(ctx, level) && (level == slog.LevelDebug || d.lines.Allow()) {
		d.options.Logger.Log(ctx, level, fmt.Sprintf("gossip: %.300s", text))
	}
	return len(line), nil
}
