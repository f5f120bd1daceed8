package devcluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/signing"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/page"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
)

// devClusterID names the clusters of leaderd dev.
const devClusterID = "dev"

// devLockFile is locked for as long as a leaderd dev runs in its folder.
const devLockFile = "dev.lock"

// devCluster is the set of processes that leaderd dev runs.
type devCluster struct {
	*localcluster.Cluster
	store devStore
	page  string // address of the page
}

// devStore is the private server that keeps the registry. The zero value is none: raft keeps it.
type devStore struct {
	server   *client.ClusterStore
	settings string // of every node
	log      string
	stop     func()
}

// lockDevFolder takes the folder for this process, until the file is unlocked. A second
// leaderd dev would write other ports into the configurations of a cluster that runs,
// and remove its cluster.json.
func lockDevFolder(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	file, err := disk.Lock(filepath.Join(dir, devLockFile))
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("another leaderd dev runs the cluster in %s; stop it, or choose another directory with --dir", dir)
	}
	return file, err
}

// newDevCluster lays out the folder. What is there already, data above all, is kept.
func newDevCluster(o *Options, store devStore) (*devCluster, error) {
	basePort := o.BasePort
	if basePort == 0 {
		var err error
		if basePort, err = spawn.FreePorts(10*o.Nodes + 5); err != nil {
			return nil, err
		}
	}
	var nodes []localcluster.Listeners
	for i := range o.Nodes {
		nodes = append(nodes, localcluster.ListenersFrom("127.0.0.1", basePort+10*(i+1)+1))
	}
	local, err := localcluster.Lay(o.Dir, devClusterID, nodes)
	if err != nil {
		return nil, err
	}
	c := &devCluster{Cluster: local, store: store, page: fmt.Sprintf("127.0.0.1:%d", basePort+1)}
	return c, errors.Join(
		c.Admit("member", transport.Identity{Kind: transport.KindMember, Name: "member-1"}),
		c.MakeOnce(devSigningKeys, func(path string) error {
			return signing.CreateKeyFile(path, signing.NewKeySet(time.Now()))
		}),
		c.Configure(localcluster.Settings{Gossip: true, Leadership: fmt.Sprintf(`tokens: {keys: %q}
access:
  grants:
    - {match: "spiffe://%s/member/*", scopes: [{id: "*", assigns: ["*"]}], maxPriority: 100}
%sscopes:
  - {id: global-control, priority: -1} # any program that campaigns for it outranks the nodes
shards:
  - {namespace: mesh.demo, from: "00", to: "63"}
`, c.TLS(devSigningKeys), devClusterID, store.settings)}))
}

const devSigningKeys = "signing.json"

// awaitReady waits until every node knows a leader, so that who looks at once sees something; false: ctx ended before.
func (c *devCluster) awaitReady(ctx context.Context, exits <-chan *localcluster.Node) (bool, error) {
	deadline := time.After(devReadyWithin)
	certificates, err := transport.LoadCertificates(transport.Files{CA: c.TLS("ca.pem"), Cert: c.TLS("read.pem"), Key: c.TLS("read-key.pem")}, nil)
	if err != nil {
		return false, err
	}
	probe := &http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{TLSClientConfig: certificates.Client(""), DisableKeepAlives: true}}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for i := 0; i < len(c.Nodes); {
		if knowsLeader(ctx, probe, c.Nodes[i].HTTP) {
			i++
			continue
		}
		select {
		case n := <-exits:
			return false, fmt.Errorf("%s ended before it was ready (%s):\n%s", n.ID, n.State(), spawn.LastWords(n.Log, 10))
		case <-ctx.Done():
			return false, nil
		case <-deadline:
			return false, fmt.Errorf("%s is not ready after %v; see %s", c.Nodes[i].ID, devReadyWithin, c.Nodes[i].Log)
		case <-tick.C:
		}
	}
	return true, nil
}

// knowsLeader reports whether a node is ready and says who leads global-control.
func knowsLeader(ctx context.Context, probe *http.Client, address string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/control/leaders?scope="+core.GlobalControl, nil)
	if err != nil {
		return false
	}
	resp, err := probe.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, 64<<10))
	return err == nil && resp.StatusCode == http.StatusOK && strings.Contains(string(text), "leaderId")
}

// stop asks the nodes that run to stop, and kills those that do not within devStopWithin.
func (c *devCluster) stop() (failed error) {
	var running []*localcluster.Node
	for _, n := range c.Nodes {
		if !n.Ended() {
			n.AskToEnd()
			running = append(running, n)
		}
	}
	over, cancel := context.WithTimeout(context.Background(), devStopWithin)
	defer cancel()
	for _, n := range running {
		select {
		case <-n.Done():
			if !n.State().Success() {
				failed = errors.Join(failed, fmt.Errorf("%s: %s; see %s", n.ID, n.State(), n.Log))
			}
		case <-over.Done():
			n.Kill()
			failed = errors.Join(failed, fmt.Errorf("%s was killed: it did not stop within %v; see %s", n.ID, devStopWithin, n.Log))
		}
	}
	return failed
}

// servePage shows the cluster to browsers on this machine, which may do what an operator may if they have its key.
func (c *devCluster) servePage() (*page.Server, error) {
	certificates, err := transport.LoadCertificates(transport.Files{CA: c.TLS("ca.pem"), Cert: c.TLS("operate.pem"), Key: c.TLS("operate-key.pem")}, nil)
	if err != nil {
		return nil, err
	}
	var nodes []string
	for _, n := range c.Nodes {
		nodes = append(nodes, n.HTTP)
	}
	proxy := page.Proxy(nodes, []string{"--cluster", filepath.Dir(c.Path())}, func() *tls.Config { return certificates.Client("") })
	return page.Listen(c.page, page.LocalUsers, proxy)
}
