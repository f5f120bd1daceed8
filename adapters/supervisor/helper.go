package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/network/quietconn"
)

// order goes down a pipe from each process to the helper that it started. The first one starts CMD.
type order struct {
	Site     Site           `json:",omitzero"` // in the first one only
	PIDs     numbering      `json:",omitzero"` // in the first one only
	Pause    pauseRule      `json:",omitzero"` // in the first one only
	Witness  uintptr        `json:",omitzero"` // in the first one only: the descriptor that leads to the witness
	Schedule schedule       `json:",omitzero"` // replaces the one before, unless there is a signal
	Signal   syscall.Signal `json:",omitzero"` // for CMD
}

// numbering holds the facts from which init chooses process ids in a PID namespace.
type numbering struct {
	Command int // the id that CMD should get, which is the supervisor's own; 0 means any
	Fuse    int // the id of the fuse, which no other running job shares
	Limit   int // pid_max outside the namespace; 0 means unknown
}

// ownPIDLent is set while a command has this process's id. Concurrent jobs of one program must not share it.
var ownPIDLent atomic.Bool

// report goes up a pipe from CMD's parent to the supervisor. There are too few to fill the pipe.
type report struct {
	Told   bool   // TermAt has come: CMD was told to end
	Ended  bool   // CMD has exited; its descendants may still run
	Code   int    // of CMD; 128 + the signal that killed it
	At     int64  // when CMD's exit was seen, on the clock of the schedules
	Paused bool   // CMD has been stopped for the limit of its pauseRule
	Failed string // why CMD was not started
	Note   string // for the user
}

// receive reads a pipe. Both channels are closed when all writers are gone.
func receive[T any](pipe io.ReadCloser) (messages <-chan T, ended <-chan struct{}) {
	all, done := make(chan T, 64), make(chan struct{})
	go func() {
		defer close(done)
		defer close(all)
		defer pipe.Close()
		for decoder := json.NewDecoder(pipe); ; {
			var next T
			if decoder.Decode(&next) != nil {
				return
			}
			all <- next
		}
	}()
	return all, done
}

// child is a running helper, as the process that started it sees it.
type child struct {
	process *exec.Cmd
	pids    numbering
	orders  chan order
	reports <-chan report // closed when all helpers are gone
	dead    chan struct{} // closed when nothing of the command lives any more
	kill    func()        // ends the helper at once, and with it all processes below it
}

// start returns when CMD is about to run. Nothing of the command outlives the schedule. No other
// process may be started meanwhile: it would inherit the pipes.
func start(c Command, s schedule) (*child, error) {
	reports, up, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	received, helpersGone := receive[report](reports)
	k := &child{reports: received, dead: make(chan struct{})}
	if err := c.Site.prepare(); err != nil {
		return nil, errors.Join(err, up.Close())
	}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // on Linux the helper dies with the thread that started it
		defer close(k.dead)
		defer c.Site.finish()
		if ownPIDLent.CompareAndSwap(false, true) {
			defer ownPIDLent.Store(false)
			k.pids.Command = os.Getpid()
		}
		err := k.launch(firstHelper, c.Site.firstAttributes(), c, s, up)
		_ = up.Close()
		started <- err
		if err == nil {
			c.Site.awaitHelpers(k.process)
			<-helpersGone
		}
	}()
	if err := <-started; err != nil {
		<-k.dead
		return nil, err
	}
	return k, nil
}

// launch starts a helper and sends it the first order. It inherits its pipes under the numbers that
// they have here: fixed ones could be among those that the caller opened for CMD (`3<file`).
func (k *child) launch(name string, attributes *syscall.SysProcAttr, c Command, s schedule, up *os.File) error {
	path, err := executable()
	if err != nil {
		return err
	}
	down, orders, err := os.Pipe()
	if err != nil {
		return err
	}
	defer down.Close()
	k.process = &exec.Cmd{
		Path: path, Args: append([]string{name, fmt.Sprint(down.Fd()), fmt.Sprint(up.Fd())}, c.Args...), Env: c.Env,
		Stdin: c.Stdin, Stdout: c.Stdout, Stderr: c.Stderr, SysProcAttr: attributes,
	}
	first := order{Site: c.Site, PIDs: k.pids, Pause: c.pause, Schedule: s}
	if c.witness != nil {
		first.Witness, err = c.witness.Fd(), passOn(c.witness, attributes)
	}
	if err = errors.Join(err, passOn(down, attributes), passOn(up, attributes)); err == nil {
		err = k.process.Start()
	}
	if err != nil {
		return errors.Join(err, orders.Close())
	}
	k.orders, k.kill = make(chan order, 64), func() { c.Site.killHelper(k.process.Process, orders) }
	k.send(first)
	go func() {
		defer orders.Close()
		pipe := quietconn.Pipe(orders)
		for o := range k.orders {
			_ = json.NewEncoder(pipe).Encode(o) // its parent notices a helper that is gone
		}
	}()
	return nil
}

// send drops what a stopped helper does not read: it keeps the earlier deadline.
func (k *child) send(o order) {
	select {
	case k.orders <- o:
	default:
	}
}

// helper is what a helper process was started with.
type helper struct {
	site     Site
	pids     numbering
	pause    pauseRule
	schedule schedule
	command  []string
	early    []syscall.Signal // arrived before CMD could start
	orders   <-chan order     // closed when the process above is gone
	up       *os.File         // for reports
	witness  *os.File         // nil without a witness
}

// Enter runs the helper if this process was started as one, and then never returns. Otherwise it returns at once.
// Call it first in main.
func Enter() {
	witness.Enter()
	answerProbe()
	enterExec()
	body := bodies[os.Args[0]]
	if body == nil {
		return
	}
	runtime.LockOSThread() // children die with the thread that started them: this one lasts
	down, up := inherited(1, unblock), inherited(2)
	if down == nil || up == nil {
		refuseDirectRun()
	}
	// With one thread, passing an order between goroutines wakes no other. The start of CMD is quicker with all.
	time.AfterFunc(time.Second, func() { runtime.GOMAXPROCS(1) })
	orders, _ := receive[order](quietconn.Pipe(down))
	h := &helper{command: os.Args[3:], orders: orders, up: up}
	if first, more := <-h.orders; more {
		h.site, h.pids, h.pause, h.schedule = first.Site, first.PIDs, first.Pause, first.Schedule
		if first.Witness != 0 {
			closeOnExec(first.Witness)
			h.witness = os.NewFile(first.Witness, "witness")
		}
		if err := body(h); err != nil {
			h.report(report{Failed: err.Error()})
		}
	}
	os.Exit(0)
}

func refuseDirectRun() {
	fmt.Fprintln(os.Stderr, os.Args[0]+": this helper is started by omnirelay run and cannot be run directly")
	os.Exit(1)
}

// inherited is the pipe that an argument of a helper names; nil: it names none. CMD does not get it.
func inherited(argument int, prepare ...func(fd uintptr)) *os.File {
	if len(os.Args) < 4 {
		return nil
	}
	number, err := strconv.ParseUint(os.Args[argument], 10, 31)
	if err != nil {
		return nil
	}
	closeOnExec(uintptr(number))
	for _, f := range prepare {
		f(uintptr(number))
	}
	return os.NewFile(uintptr(number), "pipe")
}

// report ignores a supervisor that is gone: the orders end then.
func (h *helper) report(r report) { _ = json.NewEncoder(h.up).Encode(r) }
