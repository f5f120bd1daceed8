//go:build setup

package cluster_test

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// kubeAPI is a real kube-apiserver on loopback, with the real controllers for StatefulSets, disruption budgets and volume claims.
// It stores the objects of cert-manager and the Prometheus Operator without a schema.
type kubeAPI struct {
	url, token, ca string
	etcd           string // the host and port of its store
	client         *http.Client
}

// tokenIssuer is only a name. The API server publishes its keys only if that is an https URL.
const tokenIssuer = "https://issuer.test"

// object is a JSON object.
type object = map[string]any

func startKubernetes(t *testing.T) *kubeAPI {
	t.Helper()
	d := newDeployment(t)
	etcd, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Etcd, Dir: filepath.Join(d.dir, "etcd")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(etcd.Stop)
	port, err := spawn.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	d.run("./omnirelay init kubernetes api")
	api := &kubeAPI{url: fmt.Sprint("https://127.0.0.1:", port), token: rand.Text(), ca: filepath.Join(d.dir, "tls/ca.pem"), etcd: etcd.URL()}
	api.client = clientTrusting(t, api.ca, time.Minute)
	write(t, filepath.Join(d.dir, "tokens"), api.token+",admin,1,system:masters\n")
	server := exec.Command("kube-apiserver", "--etcd-servers", etcd.URL(), "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		fmt.Sprint("--secure-port=", port), "--tls-cert-file=tls/api.pem", "--tls-private-key-file=tls/api-key.pem", "--token-auth-file=tokens",
		"--service-account-issuer="+tokenIssuer, "--service-account-key-file=tls/api.pem", "--service-account-signing-key-file=tls/api-key.pem",
		"--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none", "--anonymous-auth=false", "--watch-cache=false",
		"--authorization-mode=RBAC")
	server.Dir = d.dir
	harness.Start(t, server)
	api.await(t, "/readyz")
	api.define(t, "cert-manager.io", "Issuer", "Certificate")
	api.define(t, "monitoring.coreos.com", "ServiceMonitor", "PrometheusRule")
	harness.Start(t, exec.Command("kube-controller-manager", "--kubeconfig", api.writeKubeconfig(t, d.dir, "default"),
		"--controllers=statefulset,disruption,pvc-protection,serviceaccount", "--leader-elect=false", "--secure-port=0"))
	return api
}

func clientTrusting(t *testing.T, ca string, timeout time.Duration) *http.Client {
	t.Helper()
	roots, err := inputfile.Roots(ca)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, MaxIdleConnsPerHost: 8}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Timeout: timeout, Transport: transport}
}

func (a *kubeAPI) define(t *testing.T, group string, kinds ...string) {
	t.Helper()
	for _, kind := range kinds {
		plural := strings.ToLower(kind) + "s"
		a.create(t, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json.RawMessage(fmt.Sprintf(`{
			"metadata": {"name": "%[1]s.%[3]s"},
			"spec": {"group": %[3]q, "scope": "Namespaced", "names": {"plural": %[1]q, "kind": %[2]q}, "versions": [{
				"name": "v1", "served": true, "storage": true,
				"schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`, plural, kind, group)))
		a.await(t, "/apis/"+group+"/v1/"+plural)
	}
}

// createNamespace creates a namespace that enforces the restricted pod security standard.
func (a *kubeAPI) createNamespace(t *testing.T, name string) {
	t.Helper()
	labels := object{"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}
	a.create(t, "/api/v1/namespaces", object{"metadata": object{"name": name, "labels": labels}})
	a.await(t, "/api/v1/namespaces/"+name+"/serviceaccounts/default")
}

func (a *kubeAPI) writeKubeconfig(t *testing.T, dir, namespace string) (path string) {
	t.Helper()
	path = filepath.Join(dir, "kubeconfig")
	write(t, path, fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: a,
  contexts: [{name: a, context: {cluster: a, user: a, namespace: %s}}],
  clusters: [{name: a, cluster: {server: %q, certificate-authority: %q}}], users: [{name: a, user: {token: %s}}]}`,
		namespace, a.url, a.ca, a.token))
	return path
}

func (a *kubeAPI) create(t *testing.T, path string, body any) {
	t.Helper()
	if err := a.call(http.MethodPost, path, body, nil); err != nil {
		t.Fatal(err)
	}
}

func (a *kubeAPI) await(t *testing.T, path string) {
	t.Helper()
	harness.Await(t, time.Minute, path, func() error { return a.call(http.MethodGet, path, nil, nil) })
}

// call sends body as JSON and decodes the response into answer. Both may be nil.
func (a *kubeAPI) call(method, path string, body, answer any) error {
	var text []byte
	var err error
	if body != nil {
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	request, err := http.NewRequest(method, a.url+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	request.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := a.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch text, err = io.ReadAll(response.Body); {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %.500s", method, path, response.Status, text)
	case answer == nil:
		return nil
	}
	return json.Unmarshal(text, answer)
}
