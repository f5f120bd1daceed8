//go:build !linux || portable

package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Variables that make this program a supervisor, and the command one that has a descendant.
const (
	superviseEnv  = "SUPERVISOR_SUPERVISE"
	descendantEnv = "SUPERVISOR_DESCENDANT"
)

func init() {
	roles[superviseEnv] = supervise
	roles[descendantEnv] = actTwice
}

// actTwice acts, and so does a child.
func actTwice(folder string) {
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), descendantEnv+"=", effectEnv+"="+filepath.Join(folder, "child"))
	if err := child.Start(); err != nil {
		os.Exit(96)
	}
	act(filepath.Join(folder, "parent"))
}

// TestTheKeeperKillsAllWhenTheSupervisorIsKilled, and not only what it started itself.
func TestTheKeeperKillsAllWhenTheSupervisorIsKilled(t *testing.T) {
	folder := t.TempDir()
	supervisor := exec.Command(program(t))
	supervisor.Env = append(os.Environ(), superviseEnv+"="+folder)
	supervisor.Stderr = os.Stderr
	if err := supervisor.Start(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"parent", "child"} {
		for lastEffect(t, filepath.Join(folder, name)) == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	if err := supervisor.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = supervisor.Wait() // it was killed
	for _, name := range []string{"parent", "child"} {
		awaitSilence(t, filepath.Join(folder, name))
	}
}

// awaitSilence waits until the effects have stopped: whoever lives acts without a pause.
func awaitSilence(t *testing.T, path string) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); {
		before := lastEffect(t, path)
		time.Sleep(500 * time.Millisecond)
		if lastEffect(t, path) == before {
			return
		}
	}
	t.Errorf("%s still acts", filepath.Base(path))
}

// TestTheCommandIsToldBeforeItIsKilled by the keeper alone.
func TestTheCommandIsToldBeforeItIsKilled(t *testing.T) {
	s := in(time.Hour)
	k, _ := begun(t, Auto, s)
	s.TermAt = 1 // long ago
	k.send(order{Schedule: s})
	told, ended := <-k.reports, <-k.reports
	if !told.Told || !ended.Ended || ended.Code == 0 {
		t.Errorf("%+v, then %+v", told, ended)
	}
	<-k.dead
}

func TestACommandThatIsNoneIsReported(t *testing.T) {
	k, err := start(Command{Args: []string{filepath.Join(t.TempDir(), "none")}, Env: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}, in(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	if r := <-k.reports; r.Failed == "" {
		t.Errorf("%+v", r)
	}
	<-k.dead
}

// supervise runs a command with a descendant, until it is killed.
func supervise(folder string) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err == nil {
		env := append(os.Environ(), superviseEnv+"=", descendantEnv+"="+folder)
		_, err = start(Command{Args: []string{os.Args[0]}, Env: env, Stdin: null, Stdout: null, Stderr: null}, in(time.Hour))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(97)
	}
	select {}
}
