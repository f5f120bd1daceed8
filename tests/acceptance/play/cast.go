//go:build unix

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
)

// start runs a command; its output goes to a file.
func start(log string, name string, args ...string) (*spawn.Process, error) {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer out.Close()
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = out, out
	return spawn.Start(cmd)
}

// stop asks a child to end, and kills it when it does not within the time.
func stop(p *spawn.Process, within time.Duration) {
	p.AskToEnd()
	select {
	case <-p.Done():
	case <-time.After(within):
		p.Kill()
	}
}

// actor is one member through all lives of its process.
type actor struct {
	id       string
	careless bool
	args     []string
	log      string
	process  *spawn.Process
	state    state
	backAt   time.Time // when it is started or resumed
}

type state string

const (
	running state = "running"
	killed  state = "killed"
	paused  state = "paused"
)

const resourceName = "resource"

func (a *actor) start() (err error) {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	a.process, err = start(a.log, self, a.args...)
	a.state = running
	return err
}

// newActor is a member with a certificate in dir/tls.
func (p *play) newActor(n int) *actor {
	a := &actor{id: fmt.Sprintf("member-%02d", n), careless: n%3 != 0}
	a.log = filepath.Join(p.dir, a.id+".log")
	a.args = []string{
		"member", "-id", a.id, "-endpoints", strings.Join(p.cluster.Endpoints(), ","), "-ca", p.cluster.CA, "-cert", p.tls(a.id + ".pem"), "-key", p.tls(a.id + "-key.pem"),
		"-namespace", p.namespace, "-resource", "http://" + p.address, "-journal", filepath.Join(p.dir, a.id+".jsonl"), "-every", p.every.String(),
	}
	if a.careless {
		a.args = append(a.args, "-careless")
	}
	return a
}
