package swarm

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/internal/system/runenv"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// The exit codes of a simulated command.
const (
	codeFailed     = 7
	codeTerminated = 143
)

// meanings says what the manual tells a user about each exit code.
var meanings = map[int]error{
	codeFailed: errWork, 2: errGaveUp, 3: errStopped, 69: errGaveUp, 71: errGaveUp, 74: client.ErrNotRecorded, 75: client.ErrBusy,
	79: client.ErrSuperseded, 80: client.ErrNoAttemptsLeft, 124: client.ErrRunTooLong,
}

// runCommand is one start of mesh run.
func (p *proc) runCommand(k task) {
	w := p.w
	if d := k.Period.Duration; d > 0 && !w.has(withOncePer) {
		k.Key, k.Period = fmt.Sprint(d, "-", time.Now().Add(d/20).Truncate(d).Unix()), client.Period{}
		k.Scope.NoWait = true // or the keys of an overrunning job would queue up without end
	}
	run := &meshrun.Run{
		Job: k.Job, TTL: w.ttl, StopWithin: 3 * time.Second, Timeout: k.timeout,
		Note: func(string) {}, Hint: func(words ...string) string { return strings.Join(words, " ") },
	}
	if w.has(withDefaultTTL) {
		run.TTL = 0
	}
	if k.lock && !k.Scope.NoWait { // which implies it
		run.Lock = new(true)
	}
	if k.Scope.NoWait && k.timeout == 0 {
		k.timeout = meshrun.NoWaitTimeout
	}
	m := &commandHost{p: p, task: k, call: p.call(k), durable: run.TTL == 0 && k.timeout == 0 && !k.lock && w.has(inDirectMode)}
	w.with(func() { m.call.durable = m.durable })
	c, err := p.meshRun(run, run.Member(p.options()))
	if err == nil {
		result := make(chan error, 1)
		go func() { result <- run.Supervise(runenv.With(p.ctx, m), c, supervisor.Command{}, nil, nil) }()
		select {
		case err = <-result:
			defer c.Close()
		case <-p.ctx.Done():
			_ = c.Close() // a killed process reaches nobody
			err = <-result
		}
	}
	if exit, settled := errors.AsType[*meshrun.Exit](err); settled && meanings[exit.Code] != nil {
		err = fmt.Errorf("exit code %d, %w: %w", exit.Code, meanings[exit.Code], exit)
	}
	w.answers(m.call, m.ran.Load(), err)
}

// commandHost is the machine on which one start of mesh run runs its command.
type commandHost struct {
	task
	p       *proc
	call    *jobCall
	durable bool
	ran     atomic.Bool

	env             map[string]string
	termAt, killAt  atomic.Int64
	stopped, killed chan struct{}
	stop, kill      sync.Once
}

// Boottime stands still while the supervisor is paused, so that it extends no deadline.
func (m *commandHost) Boottime() int64 { return int64(m.p.clock.Now()) }

func (m *commandHost) Start(env []string, termAt, killAt int64) runenv.Command {
	m.env, m.stopped, m.killed = map[string]string{}, make(chan struct{}), make(chan struct{})
	for _, pair := range env {
		name, value, _ := strings.Cut(pair, "=")
		m.env[name] = value
	}
	m.Extend(termAt, killAt)
	return m
}

func (m *commandHost) Extend(termAt, killAt int64) { m.termAt.Store(termAt); m.killAt.Store(killAt) }
func (m *commandHost) Stop()                       { m.stop.Do(func() { close(m.stopped) }) }
func (m *commandHost) Kill()                       { m.kill.Do(func() { close(m.killed) }) }

// left returns the time until a deadline by the kernel's clock, which no pause stops.
func left(deadline *atomic.Int64) time.Duration {
	return time.Duration(deadline.Load() - int64(new(testcluster.Clock).Now()))
}

func (m *commandHost) Wait(told func()) (code int, exited bool) {
	if left(&m.termAt) <= 0 {
		told()
		return 0, false
	}
	p, w := m.p, m.p.w
	t := &tenure{by: p, scope: m.env["LEADERSHIP_SCOPE"], fence: must(strconv.ParseUint(m.env["LEADERSHIP_FENCE"], 10, 64)), durable: m.durable}
	var period time.Time
	if text := m.env["LEADERSHIP_PERIOD_START"]; text != "" {
		period = time.Unix(must(strconv.ParseInt(text, 10, 64)), 0)
	}
	m.ran.Store(true)
	w.with(func() { w.begin(t) })
	over, lapsed := w.works(m.call, period, must(strconv.Atoi(cmp.Or(m.env["LEADERSHIP_ATTEMPT"], "0")))), false
	t.write()
	code, exited = m.execute(func() { lapsed = true; told() })
	t.write() // a command never asks whether it leads
	over(exited && code == 0)
	cause := fmt.Errorf("exited: %t, code %d", exited, code)
	if lapsed {
		cause = fmt.Errorf("%w; %w", client.ErrLeaseLapsed, cause)
	}
	w.end(t, lapsed || !exited && m.MaxRunTime == 0, cause)
	return code, exited
}

// execute is the command with its helper processes.
func (m *commandHost) execute(told func()) (code int, exited bool) {
	done, deadline, stopped := time.After(m.takes), &m.termAt, m.stopped
	if m.deaf {
		stopped = nil
	}
	for {
		select {
		case <-done:
			if m.fails {
				return codeFailed, true
			}
			return 0, true
		case <-stopped:
			return codeTerminated, true
		case <-m.killed:
			return 0, false
		case <-m.p.ctx.Done():
			return 0, false
		case <-time.After(left(deadline)):
			if left(deadline) > 0 {
				continue
			}
			if deadline == &m.killAt {
				return 0, false
			}
			deadline = &m.killAt
			told()
			m.Stop()
		}
	}
}
