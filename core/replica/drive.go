package replica

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
)

// World is everything around a replica except its disk.
type World interface {
	// Drain takes inputs that have arrived, at most MaxMessagesPerTurn, in order.
	Drain() []log.Input
	// Now reads this process's clock.
	Now() core.Time
	// Wall reads the wall clock in Unix nanoseconds. Entries carry it for people to read;
	// nothing is decided by it.
	Wall() int64
	// Emit takes everything that a turn gave out. It must not block: drop what a slow peer
	// or consumer cannot take, and the protocol repeats it.
	Emit(Emission)
}

// Emission is the output of one step of a turn, in the order in which it may be shown.
// Everything in it is based on what was persisted before.
type Emission struct {
	Messages []log.Message  // to other replicas
	Calls    []store.Call   // to the external store; each is answered by one Input.Store
	Members  []MemberOutput // to attached members
	Records  []*core.Record // committed transitions, consecutive
	Requests []RequestDone  // answers to local callers
	Reads    []ReadDone     // local reads that may be served from the registry now
	// Checkpoint is to be taken outside the loop; the result of its Take is an input. nil:
	// none.
	Checkpoint *log.Checkpoint
}

// MemberOutput is a message for the member on a connection.
type MemberOutput struct {
	Conn    core.ConnID
	Message core.ReplicaMessage
}

// RequestDone answers a RequestInput.
type RequestDone struct {
	Tag    uint64
	Result *core.Result
}

// ReadDone answers a ReadInput. If Err is nil, the registry now holds everything that was
// acknowledged before the read was requested.
type ReadDone struct {
	Tag uint64
	Err *core.Error
}

// Drive runs a replica: it passes in what arrived, and makes durable what must be before
// anything based on it is shown. Host and simulator run the same Drive.
type Drive struct {
	replica *Replica
	log     log.Disk
	world   World
}

// NewDrive connects a replica with its disk and its world.
func NewDrive(r *Replica, log log.Disk, world World) *Drive {
	return &Drive{replica: r, log: log, world: world}
}

// Turn runs one turn. It returns the error that stopped the drive for good: a storage error,
// or what halted the replica. The caller runs the next turn when something has arrived or
// Deadline has come. If the error is a [log.HaltError] whose cause is stored, the disk has recorded it.
func (d *Drive) Turn() error {
	if err := d.record(); err != nil {
		return err
	}
	err := d.turn()
	if failed := d.record(); failed != nil {
		return failed
	}
	return err
}

// record makes a new verdict durable, or removes one that has ended.
func (d *Drive) record() error {
	verdict := d.replica.verdict
	if verdict == nil {
		return nil
	}
	d.replica.verdict = nil
	err := d.log.Persist(log.Batch{Verdict: verdict})
	if err == nil {
		return nil
	}
	if halted := d.replica.Err(); halted != nil {
		return fmt.Errorf("%w. Keep this node stopped, because the halt could not be recorded: %w", halted, err)
	}
	d.replica.Halt(err)
	return err
}

func (d *Drive) turn() error {
	if err := d.replica.Err(); err != nil {
		return err
	}
	inputs := d.world.Drain()
	// Read the clock after draining the inbox. If the process stalled between the two in the
	// other order, a keepalive would seem to have been received before it was sent, and its
	// session would expire too early.
	now := d.world.Now()
	d.replica.Step(now, inputs)
	d.replica.Tick(now, d.world.Wall())
	for d.replica.HasReady() {
		if err := d.settle(); err != nil {
			return err
		}
	}
	return d.replica.Err() // if it halted, nothing is left to be made durable
}

// settle persists one batch and then emits what is based on it.
func (d *Drive) settle() error {
	ready := d.replica.Ready()
	if err := d.replica.Err(); err != nil {
		return err // what Ready returned must not be made durable
	}
	if len(ready.Early) > 0 {
		d.emit(Emission{Messages: ready.Early})
	}
	if !ready.Batch.Empty() {
		if err := d.persist(ready.Batch); err != nil {
			d.replica.Halt(err)
			return err
		}
	}
	d.emit(Emission{Messages: ready.Messages, Calls: ready.Calls})
	d.emit(d.replica.Advance(d.world.Now()))
	return d.replica.Err()
}

func (d *Drive) emit(e Emission) {
	d.replica.tellOfLag(e.Messages)
	d.world.Emit(e)
}

// persist writes the batch of the latest Ready. [Drive.Renew] may be called meanwhile.
func (d *Drive) persist(b log.Batch) error {
	d.replica.beginWrite(&b)
	defer d.replica.endWrite()
	return d.log.Persist(b)
}

// Deadline is when the next turn is due if nothing arrives before.
func (d *Drive) Deadline() core.Time { return d.replica.Deadline() }
