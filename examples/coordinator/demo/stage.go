package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/spawn"
)

// patience is how long the demo waits for one thing to happen.
const patience = 90 * time.Second

// stage runs the processes of the demo in a temporary directory.
type stage struct {
	ctx            context.Context
	bin, from, dir string
	actors         []*actor
}

// failure ends the script. Steps panic with it, so that the script needs no error handling.
type failure struct{ error }

// run plays a script and stops all processes. If from is empty, it starts a cluster first.
func run(ctx context.Context, bin, from string, script func(*stage)) (err error) {
	s := &stage{ctx: ctx}
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failure:
			err = fmt.Errorf("%w\n%s", p.error, s.lastWords())
		default:
			panic(p)
		}
		err = errors.Join(err, s.close())
	}()
	if pause == nil {
		return errors.New("this system cannot pause a process; run the demo on Linux, macOS or FreeBSD")
	}
	s.bin = s.absolute(bin)
	s.dir, err = os.MkdirTemp("", "demo-")
	s.check(err)
	if from != "" {
		s.from = s.absolute(from)
	} else {
		s.startCluster()
	}
	script(s)
	return nil
}

func (s *stage) absolute(path string) string {
	path, err := filepath.Abs(path)
	s.check(err)
	return path
}

func (s *stage) check(err error) {
	if err != nil {
		panic(failure{err})
	}
}

func (s *stage) fail(text string) { s.check(errors.New(text)) }

func (s *stage) say(text string) { fmt.Printf("\n%s.\n", text) }

func (s *stage) startCluster() {
	s.say("Starting a cluster of three nodes")
	cmd := exec.Command(filepath.Join(s.bin, "leaderd"), "dev", "--dir", "cluster", "--base-port", "0")
	s.launch("cluster", cmd).until("its cluster file", func() bool {
		_, err := client.ReadCluster(s.clusterFile(""))
		return err == nil
	})
}

func (s *stage) clusterFile(role string) string {
	if s.from != "" {
		return filepath.Join(s.from, "orders-"+role+".json")
	}
	return filepath.Join(s.dir, "cluster", client.ClusterFile)
}

// start runs the example in a role.
func (s *stage) start(name, role string, flags ...string) *actor {
	cmd := exec.Command(filepath.Join(s.bin, "coordinator"), append(flags, role)...)
	return s.launch(name, cmd, client.ClusterVariable+"="+s.clusterFile(role), client.ProcessVariable+"="+name)
}

func (s *stage) launch(name string, cmd *exec.Cmd, env ...string) *actor {
	a := &actor{stage: s, name: name, log: filepath.Join(s.dir, name+".log")}
	// With its own home directory, leaderd dev does not replace the user's cluster file.
	cmd.Dir, cmd.Env = s.dir, slices.Concat(os.Environ(), []string{"HOME=" + s.dir, "XDG_CONFIG_HOME=" + s.dir}, env)
	var err error
	a.input, err = cmd.StdinPipe()
	s.check(err)
	a.Process, err = spawn.StartLogged(cmd, a.log)
	s.check(err)
	s.actors = append(s.actors, a)
	return a
}

// close stops the processes in order, so that a cluster that stays does not wait for their leases.
func (s *stage) close() error {
	for _, a := range slices.Backward(s.actors) {
		a.Signal(resume)
		a.pressEnter()
		a.AskToEnd()
		select {
		case <-a.Done():
		case <-time.After(patience):
			a.Kill()
		}
	}
	return os.RemoveAll(s.dir)
}

func (s *stage) lastWords() (text string) {
	for _, a := range s.actors {
		text += fmt.Sprintf("\n%s:\n%s\n", a.name, spawn.LastWords(a.log, 5))
	}
	return text
}

// actor is a process of the demo.
type actor struct {
	*spawn.Process
	stage     *stage
	name, log string
	input     io.Closer
	seen      int // bytes of the log that await has passed
	killed    bool
}

func (a *actor) kill() {
	a.killed = true
	a.Kill()
}

// pressEnter answers this and every later question of the process.
func (a *actor) pressEnter() { _ = a.input.Close() } // it may be closed already

// output returns the complete lines that the process has printed.
func (a *actor) output() string {
	text, err := os.ReadFile(a.log)
	a.stage.check(err)
	return string(text[:strings.LastIndexByte(string(text), '\n')+1])
}

// await waits for the next line that matches, and returns the submatches.
func (a *actor) await(pattern string) (match []string) {
	re := regexp.MustCompile(pattern)
	a.until(pattern, func() bool {
		for line := range strings.Lines(a.output()[a.seen:]) {
			a.seen += len(line)
			if match = re.FindStringSubmatch(line); match != nil {
				break
			}
		}
		return match != nil
	})
	return match
}

// show prints and returns the next line that begins as the pattern says.
func (a *actor) show(pattern string) string {
	line := a.await(pattern + ".*")[0]
	fmt.Printf("  %s: %s\n", a.name, line)
	return line
}

func (a *actor) until(what string, holds func() bool) {
	ctx, cancel := context.WithTimeout(a.stage.ctx, patience)
	defer cancel()
	for !holds() {
		for _, other := range a.stage.actors {
			if other.Ended() && !other.killed {
				a.stage.fail(fmt.Sprintf("%s has ended: %s", other.name, other.State()))
			}
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			a.stage.fail(fmt.Sprintf("%s did not write %s: %v", a.name, what, context.Cause(ctx)))
		}
	}
}
