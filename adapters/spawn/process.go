package spawn

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
)

// Process is a child that runs, or ran.
type Process struct {
	cmd  *exec.Cmd
	done chan struct{}
}

// starting hands work to the one thread that starts children: Linux kills them when the thread
// that started them ends, so it must last as long as we do.
var starting = sync.OnceValue(func() chan<- func() {
	work := make(chan func())
	go startThem(work)
	return work
})

func startThem(work <-chan func()) {
	runtime.LockOSThread()
	for f := range work {
		f()
	}
}

// Start starts a command as a child that leads a process group: Ctrl-C at the terminal reaches us
// alone. On Linux it dies with us; elsewhere it outlives us when we are killed.
func Start(cmd *exec.Cmd) (*Process, error) {
	setAttributes(cmd)
	failed := make(chan error)
	starting() <- func() { failed <- cmd.Start() }
	if err := <-failed; err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, done: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // its state is kept in cmd
		close(p.done)
	}()
	return p, nil
}

// StartLogged is Start with all that the command prints appended to the file log.
func StartLogged(cmd *exec.Cmd, log string) (*Process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	cmd.Stdout, cmd.Stderr = file, file
	return Start(cmd)
}

// LastWords are the last n lines of a log.
func LastWords(log string, n int) string {
	data, _ := os.ReadFile(log) // if there is none, nothing was said
	lines := strings.Split(strings.TrimSpace(string(data)), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// PID is its process id, 0 for what was never started.
func (p *Process) PID() int {
	if p == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Done is closed when it has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended reports whether it runs no more, or was never started.
func (p *Process) Ended() bool {
	if p == nil {
		return true
	}
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// State says how it ended; only after Done.
func (p *Process) State() *os.ProcessState { return p.cmd.ProcessState }

// Signal sends a signal; one that has ended does not mind.
func (p *Process) Signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// AskToEnd asks it to end in order.
func (p *Process) AskToEnd() { _ = askToEnd(p.cmd.Process) }

// Kill ends it, paused or not, and waits until it is gone.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}
