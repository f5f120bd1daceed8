// This file is built together with the elector of docs/build/kubernetes.md; see vanished_linux_test.go.

package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"testing"

	"github.com/go-logr/logr"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

type noTest struct{ testing.TB }

func (noTest) Cleanup(func()) {}

// init gives the nodes' name its addresses. Unless the argument is "first", which is the page's Lease, a manager of
// controller-runtime with the page's settings runs in place of the page's main function.
func init() {
	resolvetest.New(noTest{}).TwoAddresses.Store(true)
	lease, config := os.Args[1], leaseConfig()
	switch lease {
	case "first":
		return
	case "http2":
		config.NextProtos = nil
	case "default-dialer":
		config.Dial = nil
	}
	log.Fatal(manage(lease, config))
}

func manage(lease string, config *rest.Config) error {
	ctrl.SetLogger(logr.Discard())
	m, err := ctrl.NewManager(&rest.Config{Host: "https://127.0.0.1:1"}, ctrl.Options{
		LeaderElection: true, LeaderElectionConfig: config, LeaderElectionID: lease, LeaderElectionNamespace: "default", Metrics: server.Options{BindAddress: "0"}})
	if err != nil {
		return err
	}
	if err := m.Add(manager.RunnableFunc(func(context.Context) error { _, err := fmt.Println("the manager leads"); return err })); err != nil {
		return err
	}
	return m.Start(context.Background())
}
