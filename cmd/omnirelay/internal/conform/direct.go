package conform

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
)

// In direct mode the member starts this program as its child. The channel is the real one, but the child passes each
// request to a scripted node instead of a store.

// relayVariable gives the child the cluster file of the scripted nodes.
const relayVariable = "OMNIRELAY_CONFORM_RELAY"

// needsNodes reports whether a rule concerns several nodes or certificates, which direct mode does not have.
func needsNodes(r Rule) bool { return r == Failover || r == Renewal }

// directEnvironment returns the variables of a member in direct mode. A member that ignores the store finds no cluster.
func directEnvironment(clusterFile string) ([]string, error) {
	self, err := os.Executable()
	return []string{
		StoreVariable + "=conform://suite", "OMNIRELAY_PROGRAM=" + self, relayVariable + "=" + clusterFile,
		client.ClusterVariable + "=" + filepath.Join(filepath.Dir(clusterFile), "no-cluster-in-direct-mode"),
	}, err
}

// Relay returns what a package's child serves during the suite, and nil at any other time.
func Relay() http.Handler {
	file := os.Getenv(relayVariable)
	if file == "" {
		return nil
	}
	relay, err := relayTo(file)
	if err != nil {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { refuse(w, r, core.Invalid(relayVariable, "%v", err)) })
	}
	return relay
}

func relayTo(clusterFile string) (http.Handler, error) {
	cluster, err := client.ReadCluster(clusterFile)
	if err != nil {
		return nil, err
	}
	own, dir := cluster.Clients["member"], filepath.Dir(clusterFile)
	if own == nil || len(cluster.Nodes) == 0 {
		return nil, errors.New("the suite did not write this cluster file; unset the variable")
	}
	pair, badPair := tls.LoadX509KeyPair(own.Cert, own.Key)
	ca, badCA := os.ReadFile(filepath.Join(dir, caFile))
	node, badNode := url.Parse(cluster.Nodes[0].HTTP)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	config := &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, Certificates: []tls.Certificate{pair}}
	return &httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(node) },
		Transport:    &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, _ error) { refuse(w, r, errUnavailable) },
	}, errors.Join(badPair, badCA, badNode)
}
