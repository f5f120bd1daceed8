package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	corereplica "github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// nodeOperators add, remove and replace nodes of the registry and move its registrar, through
// any replica, and repeat their requests. Machines that are not nodes yet are spares. A
// machine that was destroyed or removed never starts again.
type nodeOperators struct {
	w       *World
	rng     *rand.Rand
	nodes   []registry.NodeInfo // as the reference registry has them
	voters  []core.NodeID
	log     registry.Members // whose majorities decide
	asked   []*logpb.Command // earlier requests, to be repeated
	removed map[string]bool  // names of removed nodes

	changedAt int64 // when nodes last changed
	unsaved   bool  // no backup was taken since the members of the log changed
}

func newNodeOperators(w *World, rng *rand.Rand) *nodeOperators {
	return &nodeOperators{w: w, rng: rng, removed: map[string]bool{}}
}

func (o *nodeOperators) begin() {
	for i := range o.w.scenario.Replicas {
		o.voters = append(o.voters, core.NodeID(i+1))
	}
	o.log.Voters = o.voters
	if o.w.scenario.Spares > 0 {
		o.next()
	}
}

func (o *nodeOperators) next() {
	o.w.After(spread(o.rng, o.w.scenario.Workload.NodesEvery.D()), func() {
		if !o.w.nemesis.over {
			o.act()
			o.next()
		}
	})
}

func nodeNameOf(r *replica) string { return fmt.Sprintf("node-%d", r.id) }

func nodeAddressesOf(r *replica) log.NodeAddresses {
	host := fmt.Sprint("10.0.0.", r.id)
	return log.NodeAddresses{Peer: host + ":7413", HTTP: host + ":7411", GRPC: host + ":7412"}
}

// node describes a machine to the registry.
func (o *nodeOperators) node(r *replica) *logpb.Node {
	a := nodeAddressesOf(r)
	return &logpb.Node{Id: uint64(r.id), Name: nodeNameOf(r), PeerAddress: a.Peer, HttpAddress: a.HTTP, GrpcAddress: a.GRPC}
}

// follow notes the nodes of the registry at a newer revision.
func (o *nodeOperators) follow(g *registry.Registry, log registry.Members) {
	if o.w.scenario.Spares == 0 {
		return
	}
	o.checkRemovals(g)
	if nodes := g.Nodes(); !slices.Equal(nodes, o.nodes) {
		o.nodes, o.changedAt = nodes, o.w.Now
	}
	for _, name := range g.RemovedNodes() {
		o.removed[name] = true
	}
	if voters := g.Voters(); len(voters) > 0 {
		o.voters = voters
	}
	if !slices.Equal(log.Voters, o.log.Voters) || !slices.Equal(log.Outgoing, o.log.Outgoing) {
		o.log, o.unsaved = log, true
		o.w.health.majorities = nil // other sets decide now, and are measured from now on
	}
}

// checkRemovals checks the removals accepted by the entries up to g's revision.
func (o *nodeOperators) checkRemovals(g *registry.Registry) {
	w := o.w
	for i := w.checks.reference.takenTo + 1; i <= g.Revision(); i++ {
		for _, c := range w.checks.chronicle.Commands(i) {
			name := c.GetRemoveNode().GetName()
			had := slices.IndexFunc(o.nodes, func(n registry.NodeInfo) bool { return n.Name == name && n.Stage == registry.NodeVoter })
			now := g.NodeNamed(name)
			if had < 0 || now.GetStage() != logpb.Node_STAGE_LEAVING || now.CorrelationId != c.CorrelationId {
				continue // it was not this request that was accepted
			}
			o.nodes[had].Stage = registry.NodeLeaving // the same request may follow once more
			var left, silent []core.NodeID
			for _, n := range g.Nodes() {
				if n.Stage != registry.NodeVoter {
					continue
				}
				left = append(left, n.ID)
				if w.replicas[n.ID-1].wasDown(w.checks.linearizable.ProposedAt(i, w.checks.chronicle.Term(i)), 2*w.scenario.electionTimeout()) {
					silent = append(silent, n.ID)
				}
			}
			w.checks.orderly.Spared(w.Now, name, left, silent)
		}
	}
	w.checks.reference.takenTo = g.Revision()
}

// wasDown reports whether a replica was down at an instant, and had been for long.
func (r *replica) wasDown(at int64, long time.Duration) bool {
	return r.downAt > 0 && r.downAt < at-int64(long) && (!r.Up || r.upAt > at)
}

// leaves reports whether a node is being removed or replaced. As registrar it hands the log
// over.
func (o *nodeOperators) leaves(id core.NodeID) bool {
	i := slices.IndexFunc(o.nodes, func(n registry.NodeInfo) bool { return n.ID == id })
	return i >= 0 && (o.nodes[i].Stage == registry.NodeLeaving || slices.ContainsFunc(o.nodes, func(n registry.NodeInfo) bool { return n.Replaces == o.nodes[i].Name }))
}

// act makes one request. With all options, a second operator sometimes interferes while it is carried out.
func (o *nodeOperators) act() {
	if o.w.scenario.Workload.AllOptions && o.rng.IntN(2) == 0 {
		o.w.After(spread(o.rng, 200*ms), o.interfere)
	}
	switch roll := o.rng.IntN(20); {
	case roll < 5:
		o.add()
	case roll < 8:
		o.remove()
	case roll < 12:
		o.replace(o.present())
	case roll < 15:
		o.breakDown()
	case roll < 17:
		o.submit(&logpb.Command{Kind: &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{To: o.someName()}}})
	case roll < 18:
		o.reuse()
	default:
		o.repeat()
	}
}

// interfere makes a request about two present nodes, which usually contradicts their stages.
func (o *nodeOperators) interfere() {
	if len(o.nodes) < 2 || o.w.nemesis.over {
		return
	}
	a, b := pick(o.rng, o.nodes[:len(o.nodes)-1]...), o.nodes[len(o.nodes)-1]
	if o.rng.IntN(2) == 0 {
		a, b = b, a
	}
	a.Name = nodeNameOf(o.w.replicas[a.ID-1]) // it may not have announced its name yet
	moved := o.node(o.w.replicas[a.ID-1])
	moved.HttpAddress = "elsewhere:7411"
	o.w.workload.order(commandOf(pick[proto.Message](o.rng,
		&logpb.AddNode{Node: moved},
		&logpb.ReplaceNode{Name: a.Name, By: o.node(o.w.replicas[b.ID-1])},
		&logpb.ReplaceNode{Name: a.Name, By: o.node(o.w.replicas[b.ID-1])},
		&logpb.MoveRegistrar{To: a.Name},
	)))
}

// submit requests a change of nodes.
func (o *nodeOperators) submit(c *logpb.Command) {
	c.Why = "sim"
	o.asked = append(o.asked, c)
	o.w.tracef("", "asks for %v", c.Kind)
	o.w.workload.submit(cloneOf(c), 0)
}

// repeat makes an earlier request again, under another request id.
func (o *nodeOperators) repeat() {
	if len(o.asked) > 0 {
		c := o.asked[o.rng.IntN(len(o.asked))]
		o.w.workload.submit(cloneOf(c), 0)
	}
}

func cloneOf(c *logpb.Command) *logpb.Command {
	return &logpb.Command{Kind: c.Kind, Why: c.Why}
}

func (o *nodeOperators) someName() string {
	if len(o.nodes) == 0 || o.rng.IntN(4) == 0 {
		return ""
	}
	return o.nodes[o.rng.IntN(len(o.nodes))].Name
}

// present returns the name of a node that was not removed, preferably one whose machine
// broke.
func (o *nodeOperators) present() string {
	for _, n := range o.nodes {
		if o.w.replicas[n.ID-1].gone && o.rng.IntN(2) == 0 {
			return n.Name
		}
	}
	return o.someName()
}

// spare starts a machine that has never been a node, within 2 s, and returns it; nil: there
// is none.
func (o *nodeOperators) spare() *replica {
	for _, r := range o.w.replicas {
		if r.idle {
			r.idle, r.joins, r.version = false, true, max(r.version, o.w.checks.versions.rules)
			o.w.After(time.Duration(o.rng.Int64N(int64(2*sec))), r.boot)
			return r
		}
	}
	return nil
}

// maxNodes is how many nodes the operators want at most.
const maxNodes = 5

func (o *nodeOperators) add() {
	if len(o.nodes) >= maxNodes {
		return
	}
	if r := o.spare(); r != nil {
		o.submit(&logpb.Command{Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: o.node(r)}}})
	}
}

func (o *nodeOperators) remove() {
	if name := o.present(); name != "" && len(o.nodes) > 2 {
		o.submit(&logpb.Command{Kind: &logpb.Command_RemoveNode{RemoveNode: &logpb.RemoveNode{Name: name}}})
	}
}

func (o *nodeOperators) replace(name string) {
	if name == "" {
		return
	}
	if r := o.spare(); r != nil {
		o.submit(&logpb.Command{Kind: &logpb.Command_ReplaceNode{ReplaceNode: &logpb.ReplaceNode{Name: name, By: o.node(r)}}})
	}
}

// breakDown destroys a voter's disk, if the others can do without that voter, and requests
// that it be replaced or removed. Half of these machines start again, with an empty disk.
func (o *nodeOperators) breakDown() {
	for _, n := range o.nodes {
		if n.Stage != registry.NodeVoter || n.Name == "" || n.Replaces != "" || o.w.replicas[n.ID-1].gone {
			return
		}
	}
	if len(o.nodes) < 3 || len(o.nodes) != len(o.voters) {
		return
	}
	n := o.nodes[o.rng.IntN(len(o.nodes))]
	r := o.w.replicas[n.ID-1]
	r.gone = o.rng.IntN(2) == 0
	o.w.tracef(r.Name, "loses its disk and breaks for ever: %v", r.gone)
	o.w.nemesis.crash(r)
	r.disk.wipe()
	o.w.healthChanged()
	if o.rng.IntN(3) == 0 {
		o.submit(&logpb.Command{Kind: &logpb.Command_RemoveNode{RemoveNode: &logpb.RemoveNode{Name: n.Name}}})
	} else {
		o.replace(n.Name)
	}
}

// reuse requests a node with the name of a removed one, on a machine with an empty disk.
func (o *nodeOperators) reuse() {
	for _, r := range o.w.replicas {
		if r.gone && o.removed[nodeNameOf(r)] {
			o.submit(&logpb.Command{Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: o.node(r)}}})
			return
		}
	}
}

// running returns the machines that are nodes or are to become nodes.
func (w *World) running() []*replica {
	if w.scenario.Spares == 0 {
		return w.replicas
	}
	all := lists.Where(w.replicas, func(r *replica) bool { return !r.idle && !r.gone })
	if len(all) == 0 {
		return w.replicas[:1] // it is down
	}
	return all
}

// haltedAsRemoved handles a replica that halted because it was removed.
func (w *World) haltedAsRemoved(r *replica, err error) bool {
	if !errors.Is(err, corereplica.ErrRemoved) {
		return false
	}
	r.gone = true
	w.tracef(r.Name, "learns that it was removed")
	if !w.nodes.removed[nodeNameOf(r)] {
		w.checks.orderly.WronglyRemoved(w.Now, r.id)
	}
	return true
}

// rejectRemoved tells a node that it was removed, as the transport of its peers does. It
// returns false if the node was not removed.
func (w *World) rejectRemoved(from, to *replica) bool {
	if w.scenario.Spares == 0 || to.core == nil || !to.core.Registry().RemovedNode(from.id) {
		return false
	}
	life := from.Incarnation
	w.network.Send(to.at, from.at, func() {
		if from.Incarnation == life {
			from.receive(log.Input{Removed: true})
		}
	})
	return true
}

// checkNodes compares the voters of a replica's log with those of its registry.
func (w *World) checkNodes(r *replica) {
	g := r.core.Registry()
	if w.scenario.Spares == 0 || g.ClusterID() == "" {
		return
	}
	w.checks.orderly.Members(w.Now, r.id, g.Revision(), r.core.Members(), g.Voters())
}

// nodeRecord checks a record about a node against that node's disk.
func (c *checks) nodeRecord(at int64, rec *core.Record) {
	var newest uint64
	for _, r := range c.w.replicas {
		if nodeNameOf(r) == rec.Subject {
			newest = max(r.disk.snapshot.GetMetadata().GetIndex(), newest)
			if n := len(r.disk.entries); n > 0 {
				newest = max(newest, r.disk.entries[n-1].GetIndex())
			}
		}
	}
	c.orderly.Record(at, rec, newest)
	kind := core.EventKind(rec.Kind)
	if kind != core.EventNodeAdded && kind != core.EventNodePromoted && kind != core.EventNodeRemoved {
		return
	}
	requested := slices.ContainsFunc(c.w.workload.nodeRequests, func(r *logpb.Command) bool {
		named := r.GetRemoveNode().GetName() + r.GetReplaceNode().GetName()
		if kind != core.EventNodeRemoved {
			named = r.GetAddNode().GetNode().GetName() + r.GetReplaceNode().GetBy().GetName()
		}
		// The registry forgets who asked for a replacement once the new node is being removed, or replaces another. The old
		// node's removal may be in the log by then.
		forgotten := kind == core.EventNodeRemoved && r.GetReplaceNode() != nil && rec.CorrelationId == ""
		return named == rec.Subject && (forgotten || r.CorrelationId == rec.CorrelationId && r.Actor == rec.Actor && r.Why == rec.Why)
	})
	if !requested {
		c.failf(check.OrderlyNodesProperty, "", "nobody asked for {%v}", rec)
	}
}

// checkUnsettled reports requested changes of nodes that have made no progress for long at the end of a run. A step may
// need several elections.
func (w *World) checkUnsettled() {
	idle := min(time.Duration(w.Now-w.nodes.changedAt), w.scenario.Quiet.D())
	if w.scenario.Spares == 0 || idle < w.scenario.electionWindow()*3/2 || w.scenario.contested() {
		return
	}
	for _, v := range w.nodes.voters {
		if w.replicas[v-1].gone {
			return // it must be removed first; without it, further changes may be stuck
		}
	}
	for _, n := range w.nodes.nodes {
		r := w.replicas[n.ID-1]
		if n.Stage == registry.NodeVoter && n.Replaces == "" || n.Stage == registry.NodeLearner && (r.gone || r.version < w.checks.reference.version) {
			continue
		}
		why := "nobody says why"
		for _, s := range w.replicas {
			for _, p := range s.status.Nodes {
				if s.Up && p.ID == n.ID && p.Waits != "" {
					why = p.Waits
				}
			}
		}
		w.checks.orderly.Unsettled(w.Now, n, why)
	}
}

// splitAtMembers waits until a registrar is about to announce that a change of the voters is
// committed. It then cuts the registrar and the voters that it gains off from the others,
// which still count the old voters. It reports whether the message is dropped.
func (n *nemesis) splitAtMembers(r *replica, m *log.Message) bool {
	if n.atMembers == 0 || n.over || !r.status.IsRegistrar {
		return false
	}
	gained := r.gainsBy(m.Raft.GetCommit())
	if gained == nil {
		return false
	}
	d := fire(&n.atMembers)
	n.w.tracef(r.Name, "is cut off with %v, which it gains as voters, for %v", gained, d)
	side := func(id core.NodeID) bool { return id == r.id || slices.Contains(gained, id) }
	n.cutApart(len(n.w.replicas), func(at endpoint) bool { return side(n.w.replicas[at].id) }, d)
	return !side(m.To)
}

// gainsBy lists the voters that a replica gains by the entries up to commit that it has not
// applied yet; nil: its voters do not change.
func (r *replica) gainsBy(commit uint64) (gained []core.NodeID) {
	for i := r.core.Registry().Revision() + 1; i <= commit; i++ {
		e := r.disk.entry(i)
		change := &raftpb.ConfChangeV2{}
		if e.GetType() != raftpb.EntryConfChangeV2 || proto.Unmarshal(e.GetData(), change) != nil {
			continue
		}
		for _, c := range change.GetChanges() {
			switch c.GetType() {
			case raftpb.ConfChangeAddNode:
				gained = append(gained, core.NodeID(c.GetNodeId()))
			case raftpb.ConfChangeRemoveNode:
				gained = append(gained, r.id) // no voter is gained, but the list must not be nil
			}
		}
	}
	return gained
}

func nodeChurn() Scenario {
	s := baseline("node-churn", "nodes are added, removed, replaced and broken, and the registrar is moved, while links break and processes die")
	s.only = LogRaft
	s.Spares = 6
	s.Workload.NodesEvery = Duration(2500 * ms)
	s.Faults = []FaultRate{
		fault("split-at-members", 3*sec, 1*sec, 4*sec),
		fault("replica-crash", 4*sec, 50*ms, 2*sec),
		fault("replica-crash-at-port", 4*sec, 50*ms, 2*sec),
		fault("isolate-registrar", 6*sec, 300*ms, 3*sec),
		fault("isolate-replica", 5*sec, 300*ms, 4*sec),
		fault("split", 12*sec, 300*ms, 3*sec),
		fault("replica-pause", 8*sec, 300*ms, 3*sec),
		fault("all-crash", 25*sec, 50*ms, 1*sec),
		fault("hand-over", 9*sec, 0, 0),
		fault("storm", 12*sec, 500*ms, 3*sec),
		fault("member-crash", 10*sec, 0, 0),
	}
	s.vary = func(s *Scenario, rng *rand.Rand) {
		s.Faults = chosen(s.Faults, rng)
		s.SnapshotEntries = []uint64{8, 40, 10_000}[rng.IntN(3)]
		if rng.IntN(4) == 0 {
			s.Replicas, s.Spares = 2+rng.IntN(3), 5
		}
		s.Workload.NodesEvery = Duration(time.Duration(800+rng.IntN(3000)) * ms)
	}
	return s
}
