// Command example is a small controller. It keeps a Secret beside each ConfigMap that has the label example.com/mirror, with
// the same data, and records on the Secret which replica wrote it.
package main

import (
	"context"
	"flag"
	"log"
	"log/slog"
	"strconv"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	sdk "github.com/omnirelay/leadership/adapters/client"
	leadership "github.com/omnirelay/leadership/adapters/controller"
)

const label = "example.com/mirror"

func main() {
	elect := flag.Bool("leader-elect", false, "hold an election among the replicas")
	shards := flag.Int("shards", 0, "the number of shards, or 0 for a single leader")
	namespace := flag.String("namespace", "", "the only namespace to watch; the default is all")
	probes := flag.String("probes", "", "the address that serves /readyz, such as :8081")
	flag.Parse()
	ctrl.SetLogger(logr.FromSlogHandler(slog.Default().Handler()))
	labelled, err := labels.Parse(label)
	check(err)

	mgr, err := leadership.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{
		Cache:                  cache.Options{DefaultLabelSelector: labelled, DefaultNamespaces: map[string]cache.Config{*namespace: {}}},
		Metrics:                metrics.Options{BindAddress: "0"},
		HealthProbeBindAddress: *probes,

		LeaderElection:          *elect,
		LeaderElectionID:        "mirror",
		LeaderElectionNamespace: *namespace, // in a pod, the default is the pod's own
	}, leadership.Options{Shards: *shards})
	check(err)
	check(mgr.AddReadyzCheck("ping", healthz.Ping))
	check((&mirror{mgr.GetClient()}).SetupWithManager(mgr))
	check(mgr.Start(ctrl.SetupSignalHandler()))
}

type mirror struct{ client.Client }

func (r *mirror) SetupWithManager(mgr ctrl.Manager) error {
	b := ctrl.NewControllerManagedBy(mgr).For(&corev1.ConfigMap{}).Owns(&corev1.Secret{})
	return leadership.Complete(mgr, b, r) // without shards, b.Complete(r) is enough
}

func (r *mirror) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	var source corev1.ConfigMap
	if err := r.Get(ctx, req.NamespacedName, &source); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	secret := &corev1.Secret{ObjectMeta: ctrl.ObjectMeta{Namespace: req.Namespace, Name: req.Name}}
	// An update carries the resourceVersion that was read, so the API server refuses it if another replica has written since.
	_, err := ctrl.CreateOrUpdate(ctx, r, secret, func() error {
		token, _ := sdk.TokenOf(ctx)
		secret.Labels = map[string]string{label: ""}
		secret.Annotations = map[string]string{"example.com/process": token.Process, "example.com/fence": strconv.FormatUint(token.Fence, 10)}
		secret.Data = map[string][]byte{}
		for key, value := range source.Data {
			secret.Data[key] = []byte(value)
		}
		return ctrl.SetControllerReference(&source, secret, r.Scheme())
	})
	return ctrl.Result{}, err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
