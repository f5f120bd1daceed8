package host

import (
	"crypto/rand"
	"encoding/binary"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

// world is what core's drive sees of the host.
type world struct{ h *Host }

func (w *world) Drain() []log.Input {
	inputs := w.h.inbox.take(core.MaxMessagesPerTurn)
	w.h.attachments.taken(inputs)
	return inputs
}

func (w *world) Now() core.Time { return w.h.clock.Now() }
func (w *world) Wall() int64    { return wallclock.Now(w.h.clock).UnixNano() }

// Emit hands out what a step of the replica made true. Nothing here blocks.
func (w *world) Emit(e replica.Emission) {
	h := w.h
	if len(e.Messages) > 0 && h.o.Send != nil {
		h.o.Send(e.Messages)
	}
	for _, c := range e.Calls {
		h.callStore(&c)
	}
	if e.Checkpoint != nil {
		h.beside.Go(func() { h.inbox.force(e.Checkpoint.Take(h.o.Log)) })
	}
	for _, m := range e.Members {
		if m.Conn == ownConn {
			h.stepMember(m.Message)
		} else {
			h.attachments.give(m)
		}
	}
	if len(e.Records) > 0 && h.o.OnRecords != nil {
		h.reportLeaseTakers(e.Records)
		h.o.OnRecords(e.Records)
	}
	for _, d := range e.Requests {
		if h.o.OnCommand != nil {
			h.o.OnCommand(core.Code(d.Result.Code))
		}
		h.calls.answer(d.Tag, answer{result: d.Result})
	}
	for _, d := range e.Reads {
		var a answer
		if d.Err != nil { // a nil *core.Error is an error
			a.err = d.Err
		}
		h.calls.answer(d.Tag, a)
	}
}

// reportLeaseTakers calls [Options.OnLeaseTaken] for the elections among records.
func (h *Host) reportLeaseTakers(records []*core.Record) {
	if h.o.OnLeaseTaken == nil {
		return
	}
	for _, r := range records {
		if core.EventKind(r.Kind) == core.EventElected && core.DetailsOf(r).Basis == core.BasisLeaseTaken {
			h.o.OnLeaseTaken(r.Fence, h.replica.Registry().LeaseTaker(r.Fence))
		}
	}
}

// lockedLog lets readers in while the log is being synced: a disk that hangs must
// not hang those who only look.
type lockedLog struct {
	log.Disk
	h *Host
}

func (l *lockedLog) Persist(b log.Batch) error {
	stopRenewing := l.h.renewDuringWrite()
	l.h.mu.Unlock()
	defer l.h.mu.Lock()
	start := time.Now()
	l.h.progress.writing.Store(int64(l.h.clock.Now()))
	err := l.Disk.Persist(b)
	stopRenewing()
	l.h.diskTime += time.Since(start)
	l.h.progress.writing.Store(int64(core.Never))
	if l.h.o.OnPersist != nil {
		l.h.o.OnPersist(time.Since(start))
	}
	return err
}

// randomSeed seeds this life's randomness.
func randomSeed() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails: crypto/rand ends the program instead
	return binary.LittleEndian.Uint64(b[:])
}
