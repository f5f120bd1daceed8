package kernel

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"runtime/debug"
	"time"
)

// Process is one operating system process as a coroutine. Its code runs until it blocks, and
// it blocks only in virtual time. Control passes by iter.Pull, so only one process runs at
// any moment, and there are no races.
//
// A crash ends the coroutine where it is blocked: between persist and send, during a persist,
// at any port call that waits.
type Process struct {
	loop  *Loop
	Name  string
	Clock *Clock
	Rand  *rand.Rand

	Up          bool
	Incarnation int
	next        func() (Block, bool)
	stop        func()
	yield       func(Block) bool
	blocked     Block
	wakeup      uint64 // of the pending wake-up; older ones are void
	wakeAt      int64

	stillTo    int64 // it runs no earlier
	Paused     bool
	owed       bool // a wake-up was due during the pause
	CrashAfter int  // port calls until a scheduled crash; 0: none

	// Port calls are stalled now and then: one in StallOneIn, for up to StallMax.
	StallOneIn int
	StallMax   time.Duration

	// spins counts the turns since spinFrom: a process that never sleeps is stopped.
	spinFrom int64
	spins    int

	panicked any
	stack    string
	OnEnd    func() // called when the process has ended, for whatever reason
}

// Block is what a process waits for.
type Block struct {
	Until     int64
	ForInputs bool // an arriving input ends the wait
}

// crashed unwinds a process's stack when it is killed.
type crashed struct{}

// Crash ends the running process where it is.
func Crash() { panic(crashed{}) }

// NewProcess returns a process that has not started yet.
func (l *Loop) NewProcess(name string, rng *rand.Rand, clock *Clock) Process {
	return Process{loop: l, Name: name, Rand: rng, Clock: clock}
}

// Start runs body as the next incarnation of the process.
func (p *Process) Start(body func()) {
	p.Incarnation++
	p.Up, p.Paused, p.owed, p.CrashAfter = true, false, false, 0
	p.panicked = nil
	p.next, p.stop = iter.Pull(func(yield func(Block) bool) {
		p.yield = yield
		defer p.catch()
		body()
	})
	p.resume()
}

func (p *Process) catch() {
	if r := recover(); r != nil {
		if _, killed := r.(crashed); !killed {
			p.panicked, p.stack = r, string(debug.Stack())
		}
	}
}

// resume runs the process until it blocks again.
func (p *Process) resume() {
	b, ok := p.next()
	if !ok {
		p.ended()
		return
	}
	p.blocked = b
	p.wakeBy(b.Until)
}

// wakeBy sets the next wake-up.
func (p *Process) wakeBy(at int64) {
	p.wakeup++
	at = max(at, p.stillTo)
	p.wakeAt = at
	if at == Never {
		return
	}
	id := p.wakeup
	p.loop.At(at, func() {
		if id == p.wakeup && p.Up {
			p.wake()
		}
	})
}

func (p *Process) wake() {
	if p.Paused {
		p.owed = true
		return
	}
	p.loop.Digest.Words(uint64(p.loop.Now), p.id())
	p.resume()
}

func (p *Process) id() uint64 { return uint64(len(p.Name))<<8 | uint64(p.Name[len(p.Name)-1]) }

// Arrived is called when something was added to the inbox.
func (p *Process) Arrived() {
	if !p.Up || !p.blocked.ForInputs {
		return
	}
	// A process does not run at the very instant a packet arrives. One turn takes all that
	// arrives within this delay.
	soon := p.loop.Now + int64(20+p.Rand.IntN(180))*int64(time.Microsecond)
	if soon < p.wakeAt {
		p.wakeBy(soon)
	}
}

// Wait blocks the running process until an instant of true time, or until an input arrives.
func (p *Process) Wait(b Block) {
	if !p.Up || !p.yield(b) {
		Crash()
	}
}

// Sleep blocks the running process for a duration of true time.
func (p *Process) Sleep(d time.Duration) {
	p.Wait(Block{Until: p.loop.Now + max(int64(d), 1)})
}

// Port is called at the start of every port call of the running process, which may stall or
// crash there.
func (p *Process) Port() {
	if !p.Up {
		Crash()
	}
	if p.CrashAfter > 0 {
		if p.CrashAfter--; p.CrashAfter == 0 {
			p.loop.watcher.CrashedAtPort(p)
			Crash()
		}
	}
	if p.StallOneIn > 0 && p.Rand.IntN(p.StallOneIn) == 0 {
		p.Sleep(time.Duration(1 + p.Rand.Int64N(int64(p.StallMax))))
	}
}

// A process that sleeps until its deadline takes fewer than MaxTurns turns within SpinWindow.
const (
	SpinWindow = 100 * time.Millisecond
	MaxTurns   = 2_000
)

// CountTurn detects a process whose deadline stays in the past.
func (p *Process) CountTurn() {
	if p.loop.Now-p.spinFrom > int64(SpinWindow) {
		p.spinFrom, p.spins = p.loop.Now, 0
	}
	if p.spins++; p.spins == MaxTurns {
		p.loop.watcher.Spun(p)
	}
}

// Kill ends a blocked process.
func (p *Process) Kill() {
	if !p.Up {
		return
	}
	p.Up = false
	p.stop()
	p.ended()
}

func (p *Process) ended() {
	p.Up = false
	p.wakeup++
	p.stop()
	if p.panicked != nil {
		p.loop.watcher.Panicked(p, fmt.Sprint(p.panicked), p.stack)
	}
	if p.OnEnd != nil {
		p.OnEnd()
	}
}

// Pause is SIGSTOP: the clock continues, the process does not.
func (p *Process) Pause(d time.Duration) {
	if !p.Up || p.Paused {
		return
	}
	p.Paused = true
	incarnation := p.Incarnation
	p.loop.After(d, func() {
		if p.Up && p.Paused && p.Incarnation == incarnation {
			p.Paused = false
			if p.owed {
				p.owed = false
				p.wake()
			}
		}
	})
}

// Continue ends a pause at once.
func (p *Process) Continue() {
	p.Paused, p.owed = false, false
	p.wake()
}

// HoldUntil keeps the process from running before an instant.
func (p *Process) HoldUntil(t int64) {
	p.stillTo = t
	p.wakeBy(p.wakeAt)
}

// SetClockRate changes the rate error of the process's clock. Its timers follow the new rate.
func (p *Process) SetClockRate(ppm int64) {
	p.Clock.setRate(p.loop.Now, ppm)
	if p.Up && p.blocked.ForInputs && !p.Paused {
		p.wakeBy(min(p.wakeAt, p.loop.Now+int64(time.Millisecond)))
	}
}
