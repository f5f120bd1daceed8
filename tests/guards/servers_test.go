//go:build setup

package guards_test

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "serve" {
		fmt.Fprintln(os.Stderr, serveGo(os.Args[2] == "hidden"))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// target is a guard in a framework behind a server.
type target struct {
	name    string
	command func(t *testing.T) []string // it must listen on descriptor 3
	styles  []string
	extra   []string // the "style/action" routes that only some targets have
	alone   bool     // only one process at a time may use the marks
	lanes   int      // how many checks may run at once, each with two requests
}

func targets(t *testing.T) []target {
	plain, both := []string{"plain"}, []string{"plain", "async"}
	self := func(mode string) func(*testing.T) []string {
		return func(*testing.T) []string { return []string{must(os.Executable()), "serve", mode} }
	}
	python := func(words string) func(*testing.T) []string {
		return func(t *testing.T) []string { return pythonCommand(t, root, words) }
	}
	nodeDir, installed := t.TempDir(), sync.Mutex{}
	node := func(framework string) func(*testing.T) []string {
		return func(t *testing.T) []string {
			installed.Lock()
			defer installed.Unlock()
			return []string{"node", installNode(t, nodeDir), framework}
		}
	}
	asgi := []string{"plain/timeout", "async/timeout", "async/remote", "async/impatient", "async/idle"}
	nodeJS := []string{"plain/timeout", "async/timeout", "plain/idle", "async/idle"}
	return []target{
		{name: "go", command: self("plain"), styles: plain, extra: []string{"plain/timeout", "plain/idle", "plain/expired"}, alone: true, lanes: 8},
		{name: "go-behind-middleware", command: self("hidden"), styles: plain, extra: []string{"plain/idle"}, alone: true, lanes: 8},
		{name: "starlette", command: python(uvicorn + "starlette:app"), styles: both, extra: append([]string{"plain/inner-timeout"}, asgi...), lanes: 4},
		{name: "quart", command: python(uvicorn + "quart:app"), styles: both, extra: asgi, lanes: 4},
		{name: "django", command: python(uvicorn + "django:app"), styles: both, extra: asgi, lanes: 4},
		{name: "flask-processes", command: python(gunicorn + " --workers 6"), styles: plain, extra: []string{"plain/idle"}, lanes: 3},
		{name: "flask-threads", command: python(gunicorn + " --threads 16"), styles: plain, extra: []string{"plain/idle"}, lanes: 8},
		{name: "express", command: node("express"), styles: both, extra: nodeJS, lanes: 8},
		{name: "fastify", command: node("fastify"), styles: both, extra: nodeJS, lanes: 8},
	}
}

var root = must(filepath.Abs("../.."))

const (
	uvicorn  = "uvicorn --fd 3 --lifespan off guarded.with_"
	gunicorn = "gunicorn -b fd://3 --timeout 0 --no-control-socket --preload guarded.with_flask:app"
)

// pythonCommand runs a module with the Python package of a source tree.
func pythonCommand(t *testing.T, tree, words string) []string {
	path := "PYTHONPATH=" + filepath.Join(tree, "clients/python/src") + ":" + filepath.Join(root, "clients/python/tests")
	interpreter := filepath.Join(run(t, "ci/clients-python", "tools"), "bin/python")
	return append([]string{"env", path, interpreter, "-B", "-m"}, strings.Fields(words)...)
}

// installNode installs the package beside the frameworks, and returns the path of the application.
func installNode(t *testing.T, dir string) string {
	program, modules := filepath.Join(dir, "app/guarded.mjs"), filepath.Join(dir, "app/node_modules/@omnirelay/leadership")
	if !exists(program) {
		check(t, os.MkdirAll(modules, 0o700))
		check(t, os.Symlink(filepath.Join(run(t, "ci/clients-node", "tools"), "node_modules"), filepath.Join(dir, "node_modules")))
		run(t, "ci/clients-node", "build", dir)
		run(t, "tar", "-xzf", must(filepath.Glob(dir + "/*.tgz"))[0], "--strip-components=1", "-C", modules)
		run(t, "cp", "clients/node/test/programs/guarded.mjs", program)
	}
	return program
}

// run runs a command in the root of the repository, and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// server is a running target. Its directory holds the marks and the effects.
type server struct {
	address, dir string
	kill         func()
}

func start(t *testing.T, command []string, dir string) server {
	listener := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer func() { check(t, listener.Close()) }()
	socket := must(listener.File())
	defer socket.Close()
	var output bytes.Buffer
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = dir, &output, &output, []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	check(t, cmd.Start())
	s := server{address: listener.Addr().String(), dir: dir, kill: sync.OnceFunc(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // it may have failed to start
		_ = cmd.Wait()
	})}
	t.Cleanup(func() {
		if s.kill(); t.Failed() {
			t.Logf("the server's output ends with:\n%s", output.Bytes()[max(0, output.Len()-4000):])
		}
	})
	return s
}

// shortTempDir leaves room for the names of the Node.js guard's Unix sockets.
func shortTempDir(t *testing.T) string {
	dir := must(os.MkdirTemp("", "guards"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
