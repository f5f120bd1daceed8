//go:build !race

package conform_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// runVirtually tests the HTTP member in virtual time. The member takes the time lag to read each line.
func runVirtually(t *testing.T, o conform.Options, lag time.Duration) (results []conform.Result) {
	t.Helper()
	virtual.Test(t, func(t *testing.T) {
		network := virtual.NewNetwork(time.Millisecond)
		defer network.Close()
		o.Machine = &virtualMachine{network: network, lag: lag}
		results = run(t, o)
	})
	return results
}

type virtualMachine struct {
	virtual.Clock[core.Time]
	network *virtual.Network
	lag     time.Duration
	ports   atomic.Int32
}

func (v *virtualMachine) Listen() (net.Listener, error) {
	return v.network.Listen(fmt.Sprint("127.0.0.1:", v.ports.Add(1))), nil
}

func (v *virtualMachine) Start(command, env []string, _ string) (conform.Member, error) {
	variables := map[string]string{}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		variables[name] = value
	}
	p := &virtualProcess{in: make(chan string, 64), out: make(chan string, 64), lock: make(chan struct{}, 1)}
	p.life, p.kill = context.WithCancel(context.Background())
	m := newHTTPMember(command[len(command)-1], system{
		mu:     p,
		getenv: func(name string) string { return variables[name] },
		say:    func(words ...any) { p.out <- fmt.Sprintln(words...) },
		exit:   func(int) { p.kill() },
		dial:   v.network.Transport("member").DialContext,
	})
	var threads sync.WaitGroup
	threads.Go(m.work)
	threads.Go(m.tick)
	threads.Go(func() {
		for line := range p.in {
			time.Sleep(v.lag)
			m.obey(line)
		}
	})
	go func() {
		threads.Wait()
		close(p.out)
	}()
	return p, nil
}

// virtualProcess is also the lock of its member, through which it pauses and ends the member's goroutines.
type virtualProcess struct {
	in, out chan string
	lock    chan struct{} // waiting for a sync.Mutex would stop virtual time
	life    context.Context
	kill    context.CancelFunc
}

func (p *virtualProcess) Lock() {
	if p.Pause(); p.Ended() {
		runtime.Goexit()
	}
}

func (p *virtualProcess) Pause() {
	select {
	case p.lock <- struct{}{}:
	case <-p.Done():
	}
}

func (p *virtualProcess) Resume() {
	select {
	case <-p.lock:
	case <-p.Done():
	}
}

func (p *virtualProcess) Unlock()                 { p.Resume() }
func (p *virtualProcess) Send(line string)        { p.in <- line }
func (p *virtualProcess) Lines() <-chan string    { return p.out }
func (p *virtualProcess) Done() <-chan struct{}   { return p.life.Done() }
func (p *virtualProcess) Ended() bool             { return p.life.Err() != nil }
func (p *virtualProcess) State() *os.ProcessState { return nil }

func (p *virtualProcess) Stop() string {
	p.kill()
	close(p.in)
	for range p.out { // until its goroutines have ended
	}
	return ""
}
