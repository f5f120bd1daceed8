package supervisor

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// effectEnv makes this program the command: it writes the time to a file without a pause.
const effectEnv = "SUPERVISOR_EFFECT"

// roles are what this program can be instead of the tests, each with the variable that
// makes it that.
var roles = map[string]func(string){effectEnv: act}

func TestMain(m *testing.M) {
	Enter()
	for variable, body := range roles {
		if what := os.Getenv(variable); what != "" {
			body(what)
		}
	}
	// Under the race detector, each helper would otherwise sleep for a second when it exits.
	if err := os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func act(path string) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		os.Exit(99)
	}
	now := make([]byte, 8)
	for {
		binary.NativeEndian.PutUint64(now, uint64(clock.Boottime()))
		if _, err := file.WriteAt(now, 0); err != nil {
			os.Exit(98)
		}
	}
}

// lastEffect is the time the command wrote last; 0: none.
func lastEffect(t *testing.T, path string) int64 {
	t.Helper()
	data, err := os.ReadFile(path)
	if os.IsNotExist(err) || len(data) < 8 {
		return 0
	}
	if err != nil {
		t.Fatal(err)
	}
	return int64(binary.NativeEndian.Uint64(data))
}

// program is what runs now.
func program(t *testing.T) string {
	t.Helper()
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// isolations returns each isolation that works on this machine.
var isolations = sync.OnceValue(func() (working []Isolation) {
	for _, isolation := range []Isolation{PIDNamespace, Cgroup, None} {
		if _, err := Survey(isolation); err == nil {
			working = append(working, isolation)
		}
	}
	return working
})

// begun starts the command and waits until it acts.
func begun(t *testing.T, isolation Isolation, s schedule) (*child, string) {
	t.Helper()
	site, err := Survey(isolation)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "effect")
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	k, err := start(Command{Args: []string{program(t)}, Env: append(os.Environ(), effectEnv+"="+path), Stdin: null, Stdout: null, Stderr: null, Site: site}, s)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		k.kill()
		<-k.dead
		close(k.orders)
	})
	for lastEffect(t, path) == 0 {
		select {
		case r, more := <-k.reports:
			t.Fatalf("%+v, %t", r, more)
		case <-time.After(time.Millisecond):
		}
	}
	return k, path
}

func in(d time.Duration) schedule {
	at := clock.Boottime() + int64(d)
	return schedule{TermAt: at + int64(time.Hour), KillAt: at}
}

// TestTheEndIsThatOfTheLast: a command is over when all of it is.
func TestTheEndIsThatOfTheLast(t *testing.T) {
	for _, isolation := range isolations() {
		k, path := begun(t, isolation, in(time.Hour))
		k.kill()
		<-k.dead
		last := lastEffect(t, path)
		if now := lastEffect(t, path); now != last || clock.Boottime() <= last {
			t.Errorf("%s: it acts after its end", isolation)
		}
	}
}
