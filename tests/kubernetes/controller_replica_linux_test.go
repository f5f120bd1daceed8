//go:build setup

package kubernetes_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	kube "sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	sdk "github.com/omnirelay/leadership/adapters/client"
	leadership "github.com/omnirelay/leadership/adapters/controller"
	"github.com/omnirelay/leadership/adapters/transport"
)

// replicaEnv makes this test binary a replica of a controller instead.
const replicaEnv = "LEADERSHIP_TEST_REPLICA"

const (
	widgetNamespace = "widgets"
	widgetFinalizer = "example.com/finalizer"
	// triggerName is a Secret whose changes make the controller reconcile every object.
	triggerName = "trigger"
)

func init() {
	if text := os.Getenv(replicaEnv); text != "" {
		var s replicaSettings
		if err := errors.Join(json.Unmarshal([]byte(text), &s), s.run()); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

type replicaSettings struct {
	API, Token, Journal string
	TLS                 transport.Files
	Nodes               []string
	ClusterFile         string
	Witness             string

	ID, Name    string // of the Lease, and of the module's options
	Shards      int
	Plain       bool          // the manager of controller-runtime, without the module
	Lease       bool          // the manager has LeaderElection
	Releases    bool          // and LeaderElectionReleaseOnCancel
	TTL, Margin time.Duration // if not 0, of the replica's own client
	Waits       time.Duration // in each reconcile, as for I/O
	Lag         time.Duration // of its watches
}

func (s *replicaSettings) restConfig() *rest.Config {
	return &rest.Config{Host: s.API, BearerToken: s.Token, TLSClientConfig: rest.TLSClientConfig{CAFile: s.TLS.CA}, QPS: -1}
}

func (s *replicaSettings) newManager() (ctrl.Manager, error) {
	api := s.restConfig()
	if s.Lag > 0 {
		api.Wrap(func(next http.RoundTripper) http.RoundTripper { return laggingWatches{next, s.Lag} })
	}
	options := ctrl.Options{
		Metrics: metrics.Options{BindAddress: "0"}, Controller: config.Controller{MaxConcurrentReconciles: 8, EnableWarmup: new(true)},
		LeaderElection: s.Lease, LeaderElectionID: s.ID, LeaderElectionNamespace: widgetNamespace, LeaderElectionReleaseOnCancel: s.Releases,
	}
	if s.Plain {
		return ctrl.NewManager(api, options)
	}
	o := leadership.Options{Name: s.Name, Shards: s.Shards}
	if s.TTL > 0 {
		var err error
		if o.Client, err = sdk.New(sdk.Options{Endpoints: s.Nodes, OnlyEndpoints: true, TLS: s.TLS, Witness: s.Witness, TTL: s.TTL, Margin: s.Margin}); err != nil {
			return nil, err
		}
	}
	return leadership.NewManager(api, options, o)
}

func (s *replicaSettings) run() error {
	ctrl.SetLogger(logr.FromSlogHandler(slog.Default().Handler()))
	mgr, err := s.newManager()
	if err != nil {
		return err
	}
	journal, err := os.OpenFile(s.Journal, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	r := &widgetReconciler{Client: mgr.GetClient(), journal: journal, waits: s.Waits}
	b := ctrl.NewControllerManagedBy(mgr).For(&corev1.ConfigMap{}).Watches(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(r.everyWidget))
	if err := leadership.Complete(mgr, b, r); err != nil {
		return err
	}
	ctx := ctrl.SetupSignalHandler()
	go func() {
		if mgr.GetCache().WaitForCacheSync(ctx) && r.List(ctx, &corev1.ConfigMapList{}, kube.Limit(1)) == nil {
			r.note(journalLine{What: lineWarm, At: machineTime()})
		}
	}()
	return mgr.Start(ctx)
}

// widgetReconciler copies "want" to "have" in each ConfigMap, and removes its finalizer after a deletion.
type widgetReconciler struct {
	kube.Client
	journal io.Writer
	waits   time.Duration
	tried   sync.Map
}

func (r *widgetReconciler) everyWidget(ctx context.Context, secret kube.Object) (all []ctrl.Request) {
	var list corev1.ConfigMapList
	if secret.GetName() == triggerName && r.List(ctx, &list, kube.UnsafeDisableDeepCopy) == nil {
		for i := range list.Items {
			all = append(all, ctrl.Request{NamespacedName: kube.ObjectKeyFromObject(&list.Items[i])})
		}
	}
	return all
}

func (r *widgetReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	token, _ := sdk.TokenOf(ctx)
	began := machineTime()
	var widget corev1.ConfigMap
	if err := r.Get(ctx, req.NamespacedName, &widget); err != nil || req.Namespace != widgetNamespace || ctx.Err() != nil {
		return ctrl.Result{}, kube.IgnoreNotFound(err)
	}
	note := func(what string, at time.Duration) {
		version, _ := strconv.ParseUint(widget.ResourceVersion, 10, 64)
		r.note(journalLine{what, req.Name, token.Fence, version, at})
	}
	note(lineBegin, began)
	defer func() { note(lineEnd, machineTime()) }()
	time.Sleep(r.waits)
	switch want := widget.Data["want"]; {
	case widget.DeletionTimestamp != nil:
		widget.Finalizers = nil
	case want == widget.Data["have"]:
		return ctrl.Result{}, nil
	case r.needsRetry(req.Name, want):
		return ctrl.Result{RequeueAfter: time.Second}, nil
	default:
		widget.Data["have"] = want
	}
	err := r.Update(ctx, &widget)
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return ctrl.Result{}, nil // the event of the other write follows
	}
	return ctrl.Result{}, err
}

// needsRetry is true for the first attempt at every tenth value, so that a lost retry leaves an object behind.
func (r *widgetReconciler) needsRetry(name, want string) bool {
	before, _ := r.tried.Swap(name, want)
	return before != want && want[len(want)-1] == '0'
}

func (r *widgetReconciler) note(l journalLine) {
	fmt.Fprintf(r.journal, "%s %q %d %d %d\n", l.What, l.Object, l.Fence, l.Version, l.At)
}

// machineTime reads a clock that all processes share, and that is never set.
func machineTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		panic(err)
	}
	return time.Duration(now.Nano())
}

// laggingWatches delivers the events of each watch late, in bursts.
type laggingWatches struct {
	next http.RoundTripper
	lag  time.Duration
}

func (l laggingWatches) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := l.next.RoundTrip(r)
	if err == nil && r.URL.Query().Has("watch") {
		response.Body = struct {
			io.Reader
			io.Closer
		}{bufio.NewReaderSize(lateReader{response.Body, l.lag}, 4<<20), response.Body}
	}
	return response, err
}

type lateReader struct {
	io.Reader
	lag time.Duration
}

func (l lateReader) Read(p []byte) (int, error) {
	defer time.Sleep(l.lag)
	return l.Reader.Read(p)
}
