//go:build setup

package clients_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/faultproxy"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// languages maps each interpreter to the program that drives its package.
var languages = map[string]string{"python3": "testdata/worker.py", "node": "testdata/worker.mjs"}

func inEachLanguage(t *testing.T, test func(t *testing.T, language string)) {
	for language := range languages {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			test(t, language)
		})
	}
}

// worker is a process that uses a package.
type worker struct {
	*harness.Process
	t       *testing.T
	id      string
	output  string
	input   io.WriteCloser
	proxies []*faultproxy.Proxy // one for each node
}

// startWorker starts a member that has its own certificate, and its own route to each node.
func startWorker(t *testing.T, c *harness.Cluster, language, id string, args ...string) *worker {
	t.Helper()
	w := &worker{t: t, id: id}
	dir := w.writeCluster(c, w.forward)
	w.start(language, append([]string{languages[language]}, args...), "OMNIRELAY_CLUSTER="+dir, "OMNIRELAY_WITNESS=off")
	return w
}

// writeCluster returns a directory with the worker's certificate and cluster file. route maps each node's address.
func (w *worker) writeCluster(c *harness.Cluster, route func(string) string) string {
	t, dir := w.t, w.t.TempDir()
	t.Helper()
	file := client.Cluster{CA: "ca.pem", Clients: map[string]*client.ClusterClient{"member": {Cert: "own.pem", Key: "own-key.pem"}}}
	for _, n := range c.Nodes {
		file.Nodes = append(file.Nodes, client.ClusterNode{HTTP: "https://" + route(n.HTTP)})
	}
	text, err := json.Marshal(file)
	must(t, err)
	pair, err := c.Authority.IssueMember(w.id)
	must(t, err)
	for name, data := range map[string][]byte{client.ClusterFile: text, "ca.pem": c.Authority.CertPEM(), "own.pem": pair.Cert, "own-key.pem": pair.Key} {
		must(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	return dir
}

func (w *worker) start(language string, args []string, env ...string) {
	w.t.Helper()
	out, err := os.CreateTemp(w.t.TempDir(), "output")
	must(w.t, err)
	defer out.Close()
	cmd := exec.Command(language, args...)
	cmd.Env = append(append(os.Environ(), "PYTHONPATH=../../clients/python/src", "PYTHONDONTWRITEBYTECODE=1", "OMNIRELAY_WITNESS="), env...)
	if language == "node" {
		cmd.Env = append(cmd.Env, "NODE_PACKAGE="+filepath.Join(unpackNodePackage(w.t), "package/dist/esm/index.js"))
	}
	cmd.Stdout, cmd.Stderr = out, out
	w.input, err = cmd.StdinPipe()
	must(w.t, err)
	w.output, w.Process = out.Name(), harness.Start(w.t, cmd)
}

// forward returns an address that leads to a node while the worker is not cut off.
func (w *worker) forward(node string) string {
	p, err := faultproxy.New(node)
	must(w.t, err)
	w.t.Cleanup(p.Close)
	w.proxies = append(w.proxies, p)
	return p.Address()
}

// cut sets whether the network drops all data between the worker and the nodes.
func (w *worker) cut(on bool) {
	for _, p := range w.proxies {
		p.Drop(on)
	}
}

func (w *worker) said() string {
	data, err := os.ReadFile(w.output)
	must(w.t, err)
	return string(data)
}

func (w *worker) awaitText(text string) {
	w.t.Helper()
	harness.Await(w.t, within, w.id+" printing "+text, func() error {
		ended := w.Ended()
		switch said := w.said(); {
		case strings.Contains(said, text):
			return nil
		case ended:
			w.t.Fatalf("%s exited without printing %q:\n%s", w.id, text, said)
		}
		return fmt.Errorf("it printed:\n%s", w.said())
	})
}

func (w *worker) awaitExit(want int) {
	w.t.Helper()
	if code, err := w.AwaitExit(within); err != nil || code != want {
		w.t.Fatalf("%s: exit code %d (%v), want %d:\n%s", w.id, code, err, want, w.said())
	}
}

func (w *worker) tell(order string) {
	_, err := fmt.Fprintln(w.input, order)
	must(w.t, err)
}

// step is a line of a worker's output. Its time is on the machine's monotonic clock, in nanoseconds. A worker reads
// that clock after it is elected (begin), and before it checks its lease (act).
type step struct {
	fence uint64
	at    int64
}

func (w *worker) steps(kind string) (all []step) {
	for line := range strings.Lines(w.said()) {
		var s step
		if _, err := fmt.Sscanf(line, kind+" %d %d\n", &s.fence, &s.at); err == nil && strings.HasSuffix(line, "\n") {
			all = append(all, s)
		}
	}
	return all
}

// latest returns the fencing token of the worker's last step of a kind, or 0.
func (w *worker) latest(kind string) uint64 {
	if all := w.steps(kind); len(all) > 0 {
		return all[len(all)-1].fence
	}
	return 0
}

// awaitStep waits for a step under a fencing token of at least least, and returns that token.
func (w *worker) awaitStep(kind string, least uint64) (fence uint64) {
	w.t.Helper()
	harness.Await(w.t, within, fmt.Sprintf("%s: %s under a fencing token of at least %d", w.id, kind, least), func() error {
		if fence = w.latest(kind); fence >= least {
			return nil
		}
		said := w.said()
		if w.Ended() {
			w.t.Fatalf("%s exited:\n%s", w.id, said)
		}
		return fmt.Errorf("its output ends with:\n%s", said[max(0, len(said)-500):])
	})
	return fence
}
