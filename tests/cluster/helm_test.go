//go:build setup

package cluster_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/adapters/storeserver"
	"github.com/omnirelay/leadership/internal/base/inputfile"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// The chart is installed into a real API server with the commands of docs/operate/deploy.md. The test then does the work of the
// kubelet and of cert-manager: it writes the volumes that the stored objects describe, and starts the nodes.
func TestHelmChart(t *testing.T) {
	t.Parallel()
	page, kubeconfig := contents(t, "docs/operate/deploy.md"), startAPIServer(t)
	_, withCertManager, _ := strings.Cut(page, "### With cert-manager")
	for name, section := range map[string]string{"secret": page, "cert-manager": withCertManager} {
		t.Run(name, func(t *testing.T) {
			d := newDeployment(t)
			d.env = append(d.env, "KUBECONFIG="+kubeconfig, "HOME="+d.dir)
			d.run(command(t, page, "./omnirelay init production leaderd-0.leaderd.default.svc"))
			d.run(command(t, section, "kubectl create secret"))
			d.run(strings.Replace(command(t, section, "helm install"), " --wait", " --set witness=true", 1)) // nothing starts the pods
			defer d.run("helm uninstall leaderd; kubectl delete secrets --all")
			before := d.storedObjects()
			d.checkPod(before.find(t, "StatefulSet", "leaderd"))
			var nodes []*harness.Process
			for i := range 3 {
				nodes = append(nodes, d.startPod(i, before))
			}
			if name == "cert-manager" {
				member := before.find(t, "Secret", "leaderd-member-billing").secretData(t)
				write(t, filepath.Join(d.dir, "tls/billing.pem"), string(member["tls.crt"]))
				write(t, filepath.Join(d.dir, "tls/billing-key.pem"), string(member["tls.key"]))
			}
			d.elect(page, "deploy/port-forward.json")
			if name != "cert-manager" {
				return
			}

			nodes[1].Kill()
			d.run("rm -r data-1 pod-1; " + command(t, page, "helm upgrade"))
			after := d.storedObjects()
			if after.find(t, "StatefulSet", "leaderd").Metadata.Generation != 1 {
				t.Error("replacing one node restarts the others")
			}
			d.startPod(1, after)
			d.replaceNode(page)
		})
	}
	t.Run("other manifests", func(t *testing.T) {
		d := newDeployment(t)
		d.env = append(d.env, "KUBECONFIG="+kubeconfig, "HOME="+d.dir)
		d.run("helm template other deploy/helm --set 'image=a,replicas=5,secrets={store},storage.className=fast,nodeSelector.disk=ssd' " +
			"--set 'certManager.issuerRef.name=ca,tolerations[0].operator=Exists,imagePullSecrets[0].name=pull' > other.yaml\n" +
			"kubectl create --dry-run=server --validate=strict --warnings-as-errors -f other.yaml -f deploy/kubernetes.yaml\n" +
			"kubectl create --dry-run=server --validate=strict -f deploy/witness-sidecar.yaml")
	})
}

func TestHelmChartRefusesValuesWithoutEffect(t *testing.T) {
	t.Parallel()
	for values, want := range map[string]string{
		"image=":                             "image is missing",
		"replica=5":                          "replica",
		"pods.leaderd-3.join=true":           "there is no pod leaderd-3",
		"tlsSecret=a,certManager.caSecret=b": "set only one of",
	} {
		out, err := exec.Command("helm", "template", "leaderd", "../../deploy/helm", "--set", "image=a", "--set", values).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v, %.300s; want %q", values, err, out, want)
		}
	}
}

// startAPIServer returns the kubeconfig of a new kube-apiserver on loopback. Its default namespace enforces the restricted
// pod security standard. It stores the objects of cert-manager without a schema.
func startAPIServer(t *testing.T) string {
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
	token := rand.Text()
	write(t, filepath.Join(d.dir, "tokens"), token+",admin,1,system:masters\n")
	server := exec.Command("kube-apiserver", "--etcd-servers", etcd.URL(), "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		fmt.Sprint("--secure-port=", port), "--tls-cert-file=tls/api.pem", "--tls-private-key-file=tls/api-key.pem", "--token-auth-file=tokens",
		"--service-account-issuer=test", "--service-account-key-file=tls/api.pem", "--service-account-signing-key-file=tls/api-key.pem",
		"--service-cluster-ip-range=10.0.0.0/24", "--endpoint-reconciler-type=none", "--disable-admission-plugins=ServiceAccount",
		"--anonymous-auth=false", "--watch-cache=false")
	server.Dir = d.dir
	harness.Start(t, server)
	kubeconfig := filepath.Join(d.dir, "kubeconfig")
	write(t, kubeconfig, fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: a, contexts: [{name: a, context: {cluster: a, user: a}}],
  clusters: [{name: a, cluster: {server: "https://127.0.0.1:%d", certificate-authority: tls/ca.pem}}], users: [{name: a, user: {token: %s}}]}`, port, token))
	d.env = append(d.env, "KUBECONFIG="+kubeconfig, "HOME="+d.dir)
	awaitNamespace(t, port, token, filepath.Join(d.dir, "tls/ca.pem"))
	var definitions strings.Builder
	for _, kind := range []string{"Issuer", "Certificate"} {
		fmt.Fprintf(&definitions, `---
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: %[1]ss.cert-manager.io},
 spec: {group: cert-manager.io, scope: Namespaced, names: {plural: %[1]ss, kind: %[2]s}, versions: [{name: v1, served: true, storage: true,
  schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}
`, strings.ToLower(kind), kind)
	}
	write(t, filepath.Join(d.dir, "definitions.yaml"), definitions.String())
	d.run(`kubectl create --validate=false -f definitions.yaml
		kubectl wait --for condition=established --timeout 5m -f definitions.yaml
		kubectl label namespace default pod-security.kubernetes.io/enforce=restricted`)
	return kubeconfig
}

func awaitNamespace(t *testing.T, port int, token, ca string) {
	t.Helper()
	roots, err := inputfile.Roots(ca)
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}}
	defer client.CloseIdleConnections()
	for _, path := range []string{"/readyz", "/api/v1/namespaces/default"} {
		harness.Await(t, time.Minute, "kube-apiserver", func() error {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("https://127.0.0.1:%d%s", port, path), nil)
			if err != nil {
				return err
			}
			request.Header.Set("Authorization", "Bearer "+token)
			response, err := client.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return fmt.Errorf("%s: %s", path, response.Status)
			}
			return nil
		})
	}
}

type kubeObject struct {
	Kind     string
	Metadata struct {
		Name       string
		Generation int
	}
	Data, Spec json.RawMessage
}

type kubeObjects []kubeObject

func decodeJSON[T any](t *testing.T, text []byte) (value T) {
	t.Helper()
	if err := json.Unmarshal(text, &value); err != nil {
		t.Fatal(err)
	}
	return value
}

func (o kubeObject) secretData(t *testing.T) map[string][]byte {
	t.Helper()
	return decodeJSON[map[string][]byte](t, o.Data)
}

func (all kubeObjects) find(t *testing.T, kind, name string) kubeObject {
	t.Helper()
	i := slices.IndexFunc(all, func(o kubeObject) bool { return o.Kind == kind && o.Metadata.Name == name })
	if i < 0 {
		t.Fatalf("there is no %s %q", kind, name)
	}
	return all[i]
}

// storedObjects returns what the API server holds, and a secret for every Certificate.
func (d *deployment) storedObjects() kubeObjects {
	list := d.run("kubectl get statefulsets,configmaps,secrets,issuers,certificates -o json")
	all := decodeJSON[struct{ Items kubeObjects }](d.t, []byte(list)).Items
	for _, o := range all {
		if o.Kind == "Certificate" {
			all = append(all, all.issue(d.t, o))
		}
	}
	return all
}

// issue returns the secret that a CA issuer of cert-manager creates for a Certificate.
func (all kubeObjects) issue(t *testing.T, certificate kubeObject) kubeObject {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	spec := decodeJSON[struct {
		SecretName, CommonName string
		IssuerRef              struct{ Kind, Name string }
		Usages, URIs, DNSNames []string
		IPAddresses            []net.IP
	}](t, certificate.Spec)
	issuer := decodeJSON[struct{ CA struct{ SecretName string } }](t, all.find(t, spec.IssuerRef.Kind, spec.IssuerRef.Name).Spec)
	caFiles := all.find(t, "Secret", issuer.CA.SecretName).secretData(t)
	ca, err := tls.X509KeyPair(caFiles["tls.crt"], caFiles["tls.key"])
	must(err)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: spec.CommonName}, DNSNames: spec.DNSNames, IPAddresses: spec.IPAddresses,
		NotBefore: time.Now(), NotAfter: time.Now().Add(90 * 24 * time.Hour), BasicConstraintsValid: true}
	for _, text := range spec.URIs {
		uri, err := url.Parse(text)
		must(err)
		template.URIs = append(template.URIs, uri)
	}
	for _, usage := range spec.Usages {
		switch usage {
		case "digital signature":
			template.KeyUsage = x509.KeyUsageDigitalSignature
		case "server auth":
			template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		case "client auth":
			template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
		default:
			t.Fatalf("unknown usage %q", usage)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, key.Public(), ca.PrivateKey)
	must(err)
	keyDER, err := x509.MarshalECPrivateKey(key)
	must(err)
	secret := kubeObject{Kind: "Secret"}
	secret.Metadata.Name = spec.SecretName
	secret.Data, err = json.Marshal(map[string][]byte{"ca.crt": caFiles["tls.crt"],
		"tls.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		"tls.key": pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER})})
	must(err)
	return secret
}

// checkPod has the API server validate a pod of the StatefulSet, which it checks more strictly than the template.
func (d *deployment) checkPod(set kubeObject) {
	spec := decodeJSON[struct{ Template struct{ Spec map[string]any } }](d.t, set.Spec).Template.Spec
	volumes, _ := spec["volumes"].([]any)
	spec["volumes"] = append(volumes, map[string]any{"name": "data", "persistentVolumeClaim": map[string]any{"claimName": "data-leaderd-0"}})
	pod, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": map[string]any{"name": "leaderd-0"}, "spec": spec})
	if err != nil {
		d.t.Fatal(err)
	}
	write(d.t, filepath.Join(d.dir, "pod.json"), string(pod))
	d.run("kubectl create --dry-run=server --validate=false -f pod.json")
}

// startPod writes the volumes of a pod below pod-i, and starts its node.
func (d *deployment) startPod(i int, all kubeObjects) *harness.Process {
	t := d.t
	inPod := strings.NewReplacer("/etc/leaderd/", fmt.Sprintf("%s/pod-%d/", d.dir, i)).Replace
	type source struct {
		Name  string
		Items []struct{ Key, Path string }
	}
	pod := decodeJSON[struct {
		Template struct {
			Spec struct {
				Containers []struct {
					Args         []string
					VolumeMounts []struct{ Name, MountPath string }
				}
				Volumes []struct {
					Name      string
					ConfigMap *source
					Projected struct{ Sources []struct{ Secret source } }
				}
			}
		}
	}](t, all.find(t, "StatefulSet", "leaderd").Spec).Template.Spec
	mounts, files := map[string]string{}, map[string]string{}
	for _, m := range pod.Containers[0].VolumeMounts {
		mounts[m.Name] = m.MountPath + "/"
	}
	for _, v := range pod.Volumes {
		if v.ConfigMap != nil {
			for name, text := range decodeJSON[map[string]string](t, all.find(t, "ConfigMap", v.ConfigMap.Name).Data) {
				files[mounts[v.Name]+name] = text
			}
		}
		for _, s := range v.Projected.Sources {
			data := all.find(t, "Secret", s.Secret.Name).secretData(t)
			for _, item := range s.Secret.Items {
				files[mounts[v.Name]+item.Path] = string(data[item.Key])
			}
			for name, content := range data {
				if s.Secret.Items == nil {
					files[mounts[v.Name]+name] = string(content)
				}
			}
		}
	}
	for path, text := range files {
		if !strings.HasPrefix(path, "/etc/leaderd/") {
			t.Fatalf("%s is outside /etc/leaderd", path)
		}
		if strings.HasSuffix(path, "ca-key.pem") {
			t.Errorf("the pod can read the CA's key at %s", path)
		}
		if err := os.MkdirAll(filepath.Dir(inPod(path)), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, inPod(path), text)
	}
	config := files[strings.ReplaceAll(pod.Containers[0].Args[2], "$(POD)", fmt.Sprint("leaderd-", i))]
	return d.start(i, inPod(config), nil)
}
