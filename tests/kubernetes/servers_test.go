//go:build setup

package kubernetes_test

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// apiServer is a server of the Lease API on loopback, with a credential that may write all Leases.
type apiServer struct {
	url                  string
	ca, cert, key, token string // the first three are files
	client               *http.Client
	etcd                 string // the address of kube-apiserver's storage
}

// startOurs starts a cluster of one node.
func startOurs(t *testing.T) (*apiServer, *harness.Cluster) {
	t.Helper()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: "limits: {requestsPerSecond: 10000, burst: 10000, sessionsPerMember: 256}\n" +
		"access:\n  grants:\n    - {match: \"spiffe://cluster-test/member/apps\", scopes: [lease/*]}\n"})
	dir := t.TempDir()
	s := &apiServer{url: c.Nodes[0].URL, ca: filepath.Join(dir, "ca.pem"), cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem")}
	pair, err := c.Authority.IssueMember("apps")
	must(t, err)
	must(t, pair.Save(s.cert, s.key))
	must(t, os.WriteFile(s.ca, c.Authority.CertPEM(), 0o600))
	return s.connect(t), c
}

// startReference starts kube-apiserver beside an etcd. Every namespace exists in it.
func startReference(t *testing.T, c *harness.Cluster) *apiServer {
	t.Helper()
	dir, etcdAddress := t.TempDir(), c.FreeAddress()
	etcdPort, err := net.ResolveTCPAddr("tcp", etcdAddress)
	must(t, err)
	binary, err := filepath.Abs("../../.tools/bin/etcd") // from ci/tools etcd; Debian's is too old for sendInitialEvents
	must(t, err)
	etcd, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Etcd, Binary: binary, Dir: filepath.Join(dir, "etcd"), Port: etcdPort.Port, Args: []string{"--unsafe-no-fsync"}})
	must(t, err)
	t.Cleanup(etcd.Kill)
	return startKubeAPIServer(t, c, etcdAddress)
}

func startKubeAPIServer(t *testing.T, c *harness.Cluster, etcdAddress string) *apiServer {
	t.Helper()
	dir, address := t.TempDir(), c.FreeAddress()
	s := &apiServer{url: "https://" + address, ca: filepath.Join(dir, "ca.pem"), token: rand.Text(), etcd: etcdAddress}
	cert, key, tokens := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"), filepath.Join(dir, "tokens.csv")
	pair, err := c.Authority.IssueNode("reference", "127.0.0.1")
	must(t, err)
	must(t, pair.Save(cert, key))
	must(t, os.WriteFile(s.ca, c.Authority.CertPEM(), 0o600))
	must(t, os.WriteFile(tokens, []byte(s.token+",test,test,system:masters\n"), 0o600))
	signer := serviceAccountKey(t)
	host, port, err := net.SplitHostPort(address)
	must(t, err)
	cmd := exec.Command("kube-apiserver", "--bind-address="+host, "--advertise-address="+host, "--secure-port="+port, "--etcd-servers=http://"+etcdAddress,
		"--tls-cert-file="+cert, "--tls-private-key-file="+key, "--token-auth-file="+tokens, "--endpoint-reconciler-type=none",
		"--service-account-key-file="+signer, "--service-account-signing-key-file="+signer, "--service-account-issuer="+s.url,
		"--service-cluster-ip-range=10.0.0.0/24", "--disable-admission-plugins=NamespaceLifecycle", "--enable-priority-and-fairness=false")
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	harness.Start(t, cmd)
	s = s.connect(t)
	harness.Await(t, 9*time.Second, "kube-apiserver (ci/setup installs it) is ready", func() error {
		a, err := s.try(t, request{method: http.MethodGet, path: "/readyz"})
		if err != nil || a.code != http.StatusOK {
			text, _ := os.ReadFile(log.Name())
			return fmt.Errorf("%d, %w; its log ends with:\n%s", a.code, err, text[max(0, len(text)-1000):])
		}
		return nil
	})
	return s
}

// serviceAccountKey returns a file with a key that kube-apiserver needs in order to start.
func serviceAccountKey(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	der, err := x509.MarshalECPrivateKey(key)
	must(t, err)
	file := filepath.Join(t.TempDir(), "key.pem")
	must(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600))
	return file
}

// connect returns the server with a client that has a connection of its own.
func (s apiServer) connect(t *testing.T) *apiServer {
	t.Helper()
	ca, err := os.ReadFile(s.ca)
	must(t, err)
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	if s.cert != "" {
		pair, err := tls.LoadX509KeyPair(s.cert, s.key)
		must(t, err)
		config.Certificates = []tls.Certificate{pair}
	}
	s.client = &http.Client{Transport: &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: config}, Timeout: harness.Within(10 * time.Second)}
	t.Cleanup(s.client.CloseIdleConnections)
	return &s
}

// kubeconfig writes a file that names only this server.
func (s *apiServer) kubeconfig(t *testing.T) string {
	t.Helper()
	user := object{"token": s.token}
	if s.cert != "" {
		user = object{"client-certificate": s.cert, "client-key": s.key}
	}
	file := filepath.Join(t.TempDir(), "kubeconfig")
	must(t, os.WriteFile(file, []byte(toJSON(object{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"clusters": []object{{"name": "test", "cluster": object{"server": s.url, "certificate-authority": s.ca}}},
		"users":    []object{{"name": "test", "user": user}},
		"contexts": []object{{"name": "test", "context": object{"cluster": "test", "user": "test", "namespace": "default"}}}})), 0o600))
	return file
}

type object = map[string]any

func toJSON(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(data)
}

// at returns the value at a path of field names, or nil.
func at(v any, path ...string) any {
	for _, name := range path {
		o, _ := v.(object)
		v = o[name]
	}
	return v
}

func textAt(v any, path ...string) string {
	text, _ := at(v, path...).(string)
	return text
}

type request struct{ method, path, kind, body, accept string }

func (r request) String() string { return fmt.Sprintf("%s %s %s %s", r.method, r.path, r.kind, r.body) }

// with returns the request with one more query parameter.
func (r request) with(parameter string) request {
	if strings.Contains(r.path, "?") {
		r.path += "&" + parameter
	} else {
		r.path += "?" + parameter
	}
	return r
}

type answer struct {
	code     int
	body     object
	warnings []string
}

func (s *apiServer) open(t *testing.T, r request) (*http.Response, error) {
	return s.openWithin(t.Context(), r)
}

func (s *apiServer) openWithin(ctx context.Context, r request) (*http.Response, error) {
	sent, err := http.NewRequestWithContext(ctx, r.method, s.url+r.path, strings.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	sent.Header.Set("Content-Type", cmp.Or(r.kind, "application/json"))
	sent.Header.Set("Accept", cmp.Or(r.accept, "application/json"))
	if s.token != "" {
		sent.Header.Set("Authorization", "Bearer "+s.token)
	}
	return s.client.Do(sent)
}

func (s *apiServer) try(t *testing.T, r request) (answer, error) {
	response, err := s.open(t, r)
	if err != nil {
		return answer{}, err
	}
	defer response.Body.Close()
	a := answer{code: response.StatusCode, warnings: response.Header.Values("Warning")}
	data, err := io.ReadAll(response.Body)
	if json.Unmarshal(data, &a.body) != nil {
		a.body = object{"text": string(data)}
	}
	return a, err
}

func (s *apiServer) send(t *testing.T, r request) answer {
	t.Helper()
	a, err := s.try(t, r)
	must(t, err)
	return a
}
