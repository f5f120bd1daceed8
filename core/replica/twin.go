package replica

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
)

// An external store accepts any process under any node id. Two processes with one id answer for each other when the
// store's server changes, so both must be named. They show in two ways, and a late call of an earlier process can
// cause either once or twice:
//
//   - Each keeps replacing the addresses that the other has announced.
//   - One of them sees the other's heartbeats as registrar. The log reports that.

const (
	// twinSigns is how many signs, each within twinTimeouts of the last, prove that another process has this node's id.
	twinSigns = 8
	// twinTimeouts is for how many election timeouts a sign counts.
	twinTimeouts = 10
)

// twin counts the signs of another process with this node's id.
type twin struct {
	signs  int
	signAt core.Time
	// announced is true if the registry had this node's addresses after the last change of nodes.
	announced bool
}

// noteTwin counts at most one sign in a turn, since one turn may replay a long history.
func (r *Replica) noteTwin() {
	t := &r.twin
	if !r.twinLately() {
		t.signs = 0
	}
	if t.signs == 0 || t.signAt != r.env.Now {
		t.signs, t.signAt = min(t.signs+1, twinSigns), r.env.Now
	}
}

func (r *Replica) twinLately() bool {
	return r.twin.signs > 0 && r.env.Now < r.twin.signAt.Add(twinTimeouts*r.env.Config.ElectionTimeout)
}

// watchAddresses must be called when an entry has changed a node. If another process has replaced this node's addresses,
// this replica announces them again.
func (r *Replica) watchAddresses() {
	if !r.env.Config.Store {
		return
	}
	was := r.twin.announced
	r.twin.announced = r.introduction() == nil
	if was && !r.twin.announced {
		r.noteTwin()
		r.duties.announceAt = min(r.duties.announceAt, r.env.Now.Add(r.env.Config.ElectionTimeout))
	}
}

// twinReason names the other process; it is empty if there is none.
func (r *Replica) twinReason() string {
	if r.twin.signs < twinSigns || !r.twinLately() {
		return ""
	}
	return fmt.Sprintf("two running nodes have the id %s and use the same store; stop one of them, or give each its own nodeId", r.env.Config.Name)
}
