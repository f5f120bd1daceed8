package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	coordination "k8s.io/api/coordination/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// Every node logs each holder once, also a node that was down and applies all these changes together. An identity cannot add a
// field to its line.
func TestEveryNodeLogsEachNewHolder(t *testing.T) {
	c := newSite(t)
	registrar := c.AwaitRegistrar(harness.StartWithin)
	late := c.Others(registrar)[0]
	late.Kill()
	s := settings{Nodes: []string{registrar.HTTP}, CA: c.file("ca"), Cert: c.file("apps"), Key: c.file("apps-key")}
	config := s.config()
	config.QPS = -1
	leases := kubernetes.NewForConfigOrDie(config).CoordinationV1().Leases(namespace)
	lease, err := leases.Create(t.Context(), &coordination.Lease{ObjectMeta: meta.ObjectMeta{Name: "job"}}, meta.CreateOptions{})
	must(t, err)
	var want []string
	for _, identity := range []string{"pod-a_1", `b","fence":1,"leader":"admin %s \n <é>`, "pod-a_1"} {
		for step, holder := range []string{identity, identity, ""} { // take, renew and release
			lease.Spec = coordination.LeaseSpec{HolderIdentity: &holder, LeaseDurationSeconds: new(int32(600)), RenewTime: new(meta.NowMicro())}
			lease, err = leases.Update(t.Context(), lease, meta.UpdateOptions{})
			if must(t, err); step == 0 {
				want = append(want, fmt.Sprint("leadership elected: apps ", lease.Annotations["leadership/fence"], " ", identity))
			}
		}
	}
	late.Start()
	for _, n := range c.Nodes {
		harness.Await(t, 10*time.Second, n.ID+" logging the holders", func() error {
			if got := loggedHolders(t, n); !slices.Equal(got, want) {
				return fmt.Errorf("it has logged %q, want %q", got, want)
			}
			return nil
		})
	}
}

func loggedHolders(t *testing.T, n *harness.Node) (holders []string) {
	t.Helper()
	log, err := os.ReadFile(n.Log)
	must(t, err)
	for text := range strings.Lines(string(log)) {
		var line struct {
			Msg, Leader, HolderIdentity string
			Fence                       uint64
		}
		if json.Unmarshal([]byte(text), &line) == nil && line.HolderIdentity != "" {
			holders = append(holders, fmt.Sprint(line.Msg, ": ", line.Leader, " ", line.Fence, " ", line.HolderIdentity))
		}
	}
	return holders
}
