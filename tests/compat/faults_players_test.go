//go:build compat && linux

package compat_test

import (
	"bufio"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/tests/internal/judge"
)

// An order asks a player for one call. Durations are in seconds, and a zero turns an option off.
type order struct {
	ID       int
	Scope    string
	Key      string // empty for a lock
	Attempts int
	NoWait   bool
	Timeout  float64
	TTL      float64
	Cancel   float64 // the call is cancelled after this time
	Work     float64 // how long the function takes
	Fail     bool    // the function fails
	Deaf     bool    // the function ignores an order to stop; not for asyncio or omnirelay run
	Quiet    string  // the function returns normally when its "lease", or its caller's "own" stop, tells it to stop; not for omnirelay run
	Finish   bool    // the function of a job says that it has finished
	Shard    string  // Scope names a set of one shard, whose worker stops in its first call; the work is in that "call", or in "lost"
	Exit     bool    // the process exits right after the call, without closing anything
	Style    string  // for Python: "asyncio", "fork", "signal" for a handler that raises an exception, or a thread
}

// A player is a program in testdata/player. For [meshRun], it is a host that starts omnirelay run for each order.
type player struct {
	*trial
	name       string
	language   language
	line       []string // starts the program
	newMachine bool
	input      io.Writer
	env        []string
	roundTrip  time.Duration

	// The trial's mutex guards these.
	processes []*spawn.Process
	killed    time.Time
}

func playerFile(name string) string {
	return filepath.Join(today.dir, "tests/compat/testdata/player", name)
}

// playerCommands builds what the players of s need, and returns the command line for each language.
func (s *source) playerCommands(t *testing.T) map[language][]string {
	t.Helper()
	cli := s.program(t, "omnirelay")
	script := func(l language, interpreter, file string) []string {
		return []string{"env", "OMNIRELAY_PROGRAM=" + cli, "COMPAT_MEMBER=" + caller{source: s, language: l}.library(t), interpreter, playerFile(file)}
	}
	return map[language][]string{
		goSDK: {s.tool(t, "player")}, meshRun: {cli, "mesh", "run", "--member-id=caller", "--isolation=none"},
		pythonPackage: script(pythonPackage, interpreter(), "player.py"), nodePackage: script(nodePackage, "node", "player.mjs"),
	}
}

// newPlayer starts a player. On a new machine it has its own host name and boot id, and its children end with it.
func (r *trial) newPlayer(l language, newMachine bool) *player {
	a := &player{trial: r, name: fmt.Sprint(strings.TrimSuffix(string(l), "-package"), "-", len(r.players)), language: l, newMachine: newMachine}
	a.line = r.commands[(len(r.players)+len(r.players)/len(playerLanguages))%len(r.commands)][l] // each language gets both sources
	r.players, a.env, a.roundTrip = append(r.players, a), r.env, r.roundTrip
	must(r.t, os.WriteFile(filepath.Join(r.dir, a.name+".boot"), []byte(rand.Text()), 0o600))
	if l != meshRun {
		cmd := a.command()
		var err error
		a.input, err = cmd.StdinPipe()
		must(r.t, err)
		if p, output := a.launch(cmd); p != nil {
			r.background.Go(func() { a.follow(output) })
		}
	}
	return a
}

// readyPlayer is like [trial.newPlayer], but waits for a first call.
func (r *trial) readyPlayer(l language, newMachine bool) *player {
	a := r.newPlayer(l, newMachine)
	r.await("returned", a.do(order{Scope: a.name}))
	return a
}

func (a *player) command(args ...string) *exec.Cmd {
	var line []string
	if a.newMachine {
		const enter = `mount -n --bind "$0.boot" /proc/sys/kernel/random/boot_id; hostname "$0"; exec "$@"`
		line = []string{"unshare", "--mount", "--uts", "--pid", "--mount-proc", "--kill-child", "sh", "-ec", enter, a.name}
	}
	line = append(append(line, a.line...), args...)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir, cmd.Env = a.dir, a.env
	cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(a.group.Fd())}
	return cmd
}

// launch starts a process with both outputs in one pipe. It returns nil if the player was killed or the start failed.
func (a *player) launch(cmd *exec.Cmd) (p *spawn.Process, output *os.File) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.killed.IsZero() {
		return nil, nil
	}
	output, end, err := os.Pipe()
	if err == nil {
		defer end.Close()
		cmd.Stdout, cmd.Stderr = end, end
		p, err = spawn.Start(cmd)
	}
	if err != nil {
		a.t.Errorf("starting %s: %v", a.name, err)
		return nil, nil
	}
	a.processes = append(a.processes, p)
	return p, output
}

var eventLine = regexp.MustCompile(`(\d+) ([\d.]+) (called|cancelled|began|ended|returned) ?(.*)`)

// follow records the events in the output of a process, and logs the rest.
func (a *player) follow(output *os.File) {
	defer output.Close()
	for lines := bufio.NewScanner(output); lines.Scan(); {
		m := eventLine.FindStringSubmatch(lines.Text())
		if m == nil {
			a.logf("%s: %s", a.name, lines.Text())
			continue
		}
		id, _ := strconv.Atoi(m[1])
		unix, _ := strconv.ParseFloat(m[2], 64)
		a.note(id, m[3], event{time.UnixMicro(int64(unix * 1e6)), m[4]})
	}
}

// do makes the player perform the orders one after another. It does not wait, and returns the record of the first.
func (a *player) do(orders ...order) *record {
	for i := range orders {
		orders[i].TTL = cmp.Or(orders[i].TTL, a.ttl)
	}
	first := a.register(a, orders)
	if a.language != meshRun {
		must(a.t, json.NewEncoder(a.input).Encode(orders))
		return first
	}
	a.background.Go(func() {
		for _, o := range orders {
			a.runCommand(o)
		}
	})
	return first
}

// runCommand performs an order with omnirelay run, and cancels it with SIGTERM.
func (a *player) runCommand(o order) {
	args := []string{"--scope", o.Scope, fmt.Sprintf("--timeout=%.3fs", o.Timeout), fmt.Sprint("--no-wait=", o.NoWait)}
	if o.Key != "" {
		args = append(args, "--once", o.Key)
	}
	if o.TTL > 0 {
		args = append(args, fmt.Sprint("--ttl=", seconds(o.TTL)))
	}
	if o.Attempts > 0 {
		args = append(args, fmt.Sprint("--attempts=", o.Attempts))
	}
	args = append(args, "--", "bash", playerFile("work.bash"), fmt.Sprint(o.ID), fmt.Sprint(o.Work), fmt.Sprint(o.Fail))
	called := time.Now()
	p, output := a.launch(a.command(args...))
	if p == nil {
		return
	}
	a.note(o.ID, "called", event{at: called})
	if o.Cancel > 0 {
		defer time.AfterFunc(seconds(o.Cancel), func() {
			a.note(o.ID, "cancelled", event{at: time.Now()})
			p.Signal(syscall.SIGTERM)
		}).Stop()
	}
	a.follow(output)
	<-p.Done()
	outcome, known := map[int]string{0: judge.Ran, 69: judge.Unavailable, 80: judge.Exhausted}[p.State().ExitCode()]
	if !known {
		outcome = p.State().String()
	}
	a.note(o.ID, "returned", event{time.Now(), outcome})
}

// signal sends a signal to the player's processes and their forks.
func (a *player) signal(s syscall.Signal) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.processes {
		must(a.t, syscall.Kill(-p.PID(), s))
	}
}

// kill ends the player's processes and their forks with SIGKILL.
func (a *player) kill() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.processes {
		if !p.Ended() {
			_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // it may have ended just now
		}
	}
	if a.killed.IsZero() {
		a.killed = time.Now()
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
