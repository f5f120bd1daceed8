//go:build setup

package kubernetes_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	kube "sigs.k8s.io/controller-runtime/pkg/client"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	leadership "github.com/omnirelay/leadership/adapters/controller"
)

// operatorEnv makes this test binary a replica of an operator that was written for Kubernetes' election.
const operatorEnv = "LEADERSHIP_TEST_OPERATOR"

func init() {
	if text := os.Getenv(operatorEnv); text != "" {
		var s operatorSettings
		if err := errors.Join(json.Unmarshal([]byte(text), &s), s.run()); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

type operatorSettings struct {
	API, Token, CA string
	LeaseAPI       string // if not empty, the address of the API server that holds the Lease
	Replica        string
	Namespace      string
	Metrics        string
	Elects         bool
	LeaseDuration  time.Duration
	ReadsGadgets   bool // in every replica, through the cache

	Ported bool
	Name   string
	Shards int
}

func (s *operatorSettings) run() error {
	ctrl.SetLogger(logr.FromSlogHandler(slog.Default().Handler()))
	api := &rest.Config{Host: s.API, BearerToken: s.Token, TLSClientConfig: rest.TLSClientConfig{CAFile: s.CA}}
	options := ctrl.Options{
		Cache: cache.Options{DefaultNamespaces: map[string]cache.Config{s.Namespace: {}}}, Metrics: metrics.Options{BindAddress: s.Metrics},
		LeaderElection: s.Elects, LeaderElectionID: "numbers", LeaderElectionNamespace: s.Namespace,
		LeaseDuration: &s.LeaseDuration, RenewDeadline: new(s.LeaseDuration * 2 / 3), RetryPeriod: new(time.Second),
	}
	if s.ReadsGadgets { // the API server answers a failing list that has a selector with 429, which client-go repeats for minutes
		options.Cache.DefaultFieldSelector = fields.OneTermNotEqualSelector("metadata.name", "none")
	}
	if s.LeaseAPI != "" {
		options.LeaderElectionConfig = &rest.Config{Host: s.LeaseAPI}
	}
	newManager := ctrl.NewManager
	if s.Ported {
		newManager = func(c *rest.Config, o ctrl.Options) (ctrl.Manager, error) {
			return leadership.NewManager(c, o, leadership.Options{Name: s.Name, Shards: s.Shards})
		}
	}
	mgr, err := newManager(api, options)
	if err != nil {
		return err
	}
	b, r := ctrl.NewControllerManagedBy(mgr).For(&corev1.ConfigMap{}), &allocator{Client: mgr.GetClient(), replica: s.Replica}
	if s.Shards > 0 {
		err = leadership.Complete(mgr, b, r)
	} else {
		err = b.Complete(r)
	}
	if err != nil {
		return err
	}
	ctx := ctrl.SetupSignalHandler()
	go func() {
		if mgr.GetCache().WaitForCacheSync(ctx) && (!s.ReadsGadgets || mgr.GetCache().List(ctx, gadgetList()) == nil) {
			fmt.Println("operator: started")
		}
	}()
	defer r.loops.Wait() // for the last line
	return mgr.Start(ctx)
}

// gadgetList is of a version that the API server must convert.
func gadgetList() *unstructured.UnstructuredList {
	return &unstructured.UnstructuredList{Object: object{"apiVersion": "example.com/v2", "kind": "GadgetList"}}
}

// allocator gives each ConfigMap the next number. It reads the highest one only once, and starts a loop under the context of its
// first reconcile.
type allocator struct {
	kube.Client
	replica string
	loaded  bool
	highest int
	loops   sync.WaitGroup
}

func (r *allocator) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	fmt.Println("operator: reconciles")
	if !r.loaded {
		var all corev1.ConfigMapList
		if err := r.List(ctx, &all); err != nil {
			return ctrl.Result{}, err
		}
		for _, c := range all.Items {
			n, _ := strconv.Atoi(c.Data["number"])
			r.highest = max(r.highest, n)
		}
		r.loaded = true
		r.loops.Go(func() { loop(ctx) })
	}
	var c corev1.ConfigMap
	if err := r.Get(ctx, req.NamespacedName, &c); err != nil || c.Data["number"] != "" {
		return ctrl.Result{}, kube.IgnoreNotFound(err)
	}
	c.Data = map[string]string{"number": strconv.Itoa(r.highest + 1), "by": r.replica}
	if err := r.Update(ctx, &c); err != nil {
		return ctrl.Result{}, err
	}
	r.highest++
	return ctrl.Result{}, nil
}

func loop(ctx context.Context) {
	for ticks := time.Tick(100 * time.Millisecond); ; {
		select {
		case <-ticks:
			fmt.Println("operator: loop goes on")
		case <-ctx.Done():
			fmt.Println("operator: loop ended")
			return
		}
	}
}
