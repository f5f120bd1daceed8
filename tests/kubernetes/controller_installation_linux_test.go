//go:build setup

package kubernetes_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	kube "sigs.k8s.io/controller-runtime/pkg/client"

	sdk "github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// installation is the operator in a namespace of its own, with what a test has seen of it.
type installation struct {
	*controllerSite
	operatorSettings
	clusterFile string
	replicas    map[string]*operatorReplica
	seen        []string
}

type operatorReplica struct {
	*harness.Process
	log, metrics string
}

func (in *installation) saw(format string, args ...any) {
	in.seen = append(in.seen, fmt.Sprintf(format, args...))
}

// start starts a replica, and returns when its manager runs.
func (in *installation) start(name string, edits ...func(*operatorSettings)) {
	r := in.launch(name, edits...)
	in.until(name+" starts", func() bool { return r.said("started") > 0 })
}

func (in *installation) launch(name string, edits ...func(*operatorSettings)) *operatorReplica {
	t, settings := in.t, in.operatorSettings
	settings.Replica, settings.Metrics = name, in.cluster.FreeAddress()
	for _, edit := range edits {
		edit(&settings)
	}
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	must(t, err)
	defer log.Close()
	self, err := os.Executable()
	must(t, err)
	cmd := exec.Command(self)
	cmd.Env = append(os.Environ(), operatorEnv+"="+toJSON(settings), "OMNIRELAY_CLUSTER="+in.clusterFile, "OMNIRELAY_WITNESS="+sdk.NoWitness)
	cmd.Stdout, cmd.Stderr = log, log
	r := &operatorReplica{harness.Start(t, cmd), log.Name(), settings.Metrics}
	in.replicas[name] = r
	t.Cleanup(func() {
		if text := regexp.MustCompile(`(?m)^operator: .*\n`).ReplaceAllString(r.output(), ""); t.Failed() {
			t.Logf("the log of %s in %s ends with:\n%s", name, settings.Namespace, text[max(0, len(text)-1200):])
		}
	})
	return r
}

func (in *installation) until(what string, holds func() bool) {
	in.t.Helper()
	pace := time.NewTicker(50 * time.Millisecond)
	defer pace.Stop()
	harness.Await(in.t, 45*time.Second, "in "+in.Namespace+", "+what, func() error {
		if holds() {
			return nil
		}
		<-pace.C
		return errors.New("not yet")
	})
}

// create adds an object, and returns a function that reads its data.
func (in *installation) create(namespace string) (data func() map[string]string) {
	c := &corev1.ConfigMap{ObjectMeta: ctrl.ObjectMeta{Namespace: namespace, GenerateName: "object-"}}
	must(in.t, in.api.Create(in.t.Context(), c))
	return func() map[string]string {
		must(in.t, in.api.Get(in.t.Context(), kube.ObjectKeyFromObject(c), c))
		return c.Data
	}
}

// allocate adds an object, and returns its data once a replica has reconciled it.
func (in *installation) allocate(namespace string) map[string]string {
	in.t.Helper()
	data := in.create(namespace)
	in.until("an object is reconciled", func() bool { return len(data()) > 0 })
	return data()
}

// awaitExit records how a replica ends.
func (in *installation) awaitExit(name string) {
	in.t.Helper()
	r := in.replicas[name]
	in.until(name+" exits", r.Ended)
	code, err := r.AwaitExit(time.Second)
	must(in.t, err)
	in.saw("%s exits with %d", name, code)
}

func (r *operatorReplica) output() string {
	text, _ := os.ReadFile(r.log)
	return string(text)
}

func (r *operatorReplica) said(what string) int { return strings.Count(r.output(), "operator: "+what) }

// metric returns the sum of a metric's series in a replica.
func (in *installation) metric(replica, name string) (sum int) {
	response, err := http.Get("http://" + in.replicas[replica].metrics + "/metrics")
	must(in.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(in.t, err)
	for _, series := range regexp.MustCompile(`(?m)^`+name+`\{.*\} (\d+)$`).FindAllStringSubmatch(string(text), -1) {
		n, _ := strconv.Atoi(series[1])
		sum += n
	}
	return sum
}
