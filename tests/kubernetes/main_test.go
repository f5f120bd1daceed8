// Package kubernetes_test has electors written for Kubernetes lead on real nodes: client-go's, a manager of
// controller-runtime, and kubectl beside them. It is a module of its own, so that their libraries stay out of ours.
package kubernetes_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// electorEnv makes this test binary an elector instead.
const electorEnv = "LEADERSHIP_TEST_ELECTOR"

const namespace = "apps"

func TestMain(m *testing.M) {
	if text := os.Getenv(electorEnv); text != "" {
		var s settings
		if err := errors.Join(json.Unmarshal([]byte(text), &s), s.run()); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	harness.Main(m)
}

// settings are those of one elector.
type settings struct {
	Lease, Identity      string
	Manager              bool     // of controller-runtime
	Nodes                []string // addresses
	CA, Cert, Key        string   // files
	Lasts, Renews, Every time.Duration
}

// defaults are those of controller-runtime, and of what Kubernetes itself consists of.
var defaults = settings{Lasts: 15 * time.Second, Renews: 10 * time.Second, Every: 2 * time.Second}

// quick and careful: even a leader that is cut off and releases in vain stops within its lease.
var quick = settings{Lasts: 2 * time.Second, Renews: 800 * time.Millisecond, Every: 250 * time.Millisecond}

// config reaches any of the nodes, as a name with several addresses does.
func (s *settings) config() *rest.Config {
	return &rest.Config{Host: "https://" + s.Nodes[0], TLSClientConfig: rest.TLSClientConfig{CAFile: s.CA, CertFile: s.Cert, KeyFile: s.Key},
		Dial: func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
			for _, address := range s.Nodes {
				if conn, err = (&net.Dialer{Timeout: time.Second}).DialContext(ctx, network, address); err == nil {
					return cuttable{conn}, nil
				}
			}
			return nil, err
		}}
}

// cutOff ends with SIGUSR1: from then on nothing that this process sends arrives.
var cutOff, _ = signal.NotifyContext(context.Background(), syscall.SIGUSR1)

type cuttable struct{ net.Conn }

func (c cuttable) Write(p []byte) (int, error) {
	if cutOff.Err() != nil {
		return len(p), nil //nolint:nilerr // lost on the way
	}
	return c.Conn.Write(p)
}

// run stands until SIGTERM, or until it has led, and tells when it leads, and when no more.
func (s *settings) run() error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	client, err := kubernetes.NewForConfig(s.config())
	if err != nil {
		return err
	}
	lead := func(ctx context.Context) error {
		lease, err := client.CoordinationV1().Leases(namespace).Get(ctx, s.Lease, meta.GetOptions{})
		if err != nil {
			return err
		}
		fmt.Println("leads", lease.Annotations["leadership/fence"])
		<-ctx.Done()
		fmt.Println("stops")
		return nil
	}
	if s.Manager {
		return s.manage(ctx, lead)
	}
	lock, err := resourcelock.New(resourcelock.LeasesResourceLock, namespace, s.Lease, client.CoreV1(), client.CoordinationV1(), resourcelock.ResourceLockConfig{Identity: s.Identity})
	if err != nil {
		return err
	}
	failed := make(chan error, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: lock, LeaseDuration: s.Lasts, RenewDeadline: s.Renews, RetryPeriod: s.Every, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(ctx context.Context) { failed <- lead(ctx) }, OnStoppedLeading: func() {}}})
	if err != nil {
		return err
	}
	elector.Run(ctx)
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil // it never led
	}
}

// manage runs a manager whose own cluster does not answer: only its elector speaks to our nodes.
func (s *settings) manage(ctx context.Context, lead func(context.Context) error) error {
	ctrl.SetLogger(logr.Discard())
	m, err := ctrl.NewManager(&rest.Config{Host: "https://127.0.0.1:1"}, ctrl.Options{
		LeaderElection: true, LeaderElectionConfig: s.config(), LeaderElectionID: s.Lease, LeaderElectionNamespace: namespace, LeaderElectionReleaseOnCancel: true,
		LeaseDuration: &s.Lasts, RenewDeadline: &s.Renews, RetryPeriod: &s.Every, Metrics: server.Options{BindAddress: "0"}})
	if err != nil {
		return err
	}
	if err := m.Add(manager.RunnableFunc(lead)); err != nil {
		return err
	}
	return m.Start(ctx)
}
