package client

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/internal/text/strict"
)

const (
	// ClusterVariable is the environment variable that names the cluster file.
	ClusterVariable = "OMNIRELAY_CLUSTER"
	// LocalCluster is the cluster file that "leaderd dev" writes in its working directory.
	LocalCluster = ".dev/" + ClusterFile
	// SystemCluster is the cluster file for all users of a machine. Cron jobs and services find it without a setting.
	SystemCluster = "/etc/omnirelay/" + ClusterFile
	// ClusterFile is the name of a cluster file within a directory.
	ClusterFile = "cluster.json"

	// storeVariable selects direct mode in omnirelay and in the Python and Node.js packages.
	storeVariable   = "OMNIRELAY_STORE"
	maxClusterBytes = 1 << 20
)

// Cluster is the content of a cluster file: the addresses of the nodes and the certificates to call them with.
type Cluster struct {
	Nodes []ClusterNode `json:"nodes"`
	CA    string        `json:"ca"`
	// Clients holds credentials by purpose: read, operate, admin or member.
	Clients map[string]*ClusterClient `json:"clients"`
	// Store is the external store. It is nil if the nodes keep the state themselves, or if the store is unknown.
	Store *ClusterStore `json:"store,omitempty"`

	// Witness is the Unix socket of this machine's witness, if it is not in the default place; see [Options.Witness].
	Witness string `json:"witness,omitempty"`

	// Path is the file that was read.
	Path string `json:"-"`
}

// ClusterNode is one node of a [Cluster].
type ClusterNode struct {
	ID   string `json:"id"`
	HTTP string `json:"http"` // URL
	GRPC string `json:"grpc"` // host:port

	// The remaining fields describe a node on this machine, for tools that stop it or read its files.
	PID     int    `json:"pid,omitempty"`
	Gossip  string `json:"gossip,omitempty"` // host:port
	Config  string `json:"config,omitempty"`
	DataDir string `json:"dataDir,omitempty"`
	Log     string `json:"log,omitempty"`
}

// ClusterStore is the external server that stores a cluster's state.
type ClusterStore struct {
	Kind    string `json:"kind"`
	Address string `json:"address"`
	PID     int    `json:"pid"`
}

// ClusterClient names the PEM files of a certificate and its key, or a file with a bearer token.
type ClusterClient struct {
	Cert      string `json:"cert"`
	Key       string `json:"key"`
	TokenFile string `json:"tokenFile,omitempty"`
}

// UserCluster returns the path of the cluster file that is found from any directory. While "leaderd dev" runs,
// it describes that cluster, unless this file or [SystemCluster] existed before.
func UserCluster() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "omnirelay", ClusterFile), err
}

// FindCluster reads the cluster file at path, which may also be its directory. If path is empty, it uses the file
// that [ClusterVariable] names, or else the first of [LocalCluster], [UserCluster] and [SystemCluster]. It returns nil
// and no error if no file was named and none is accessible.
func FindCluster(path string) (*Cluster, error) { return findCluster(path, SystemCluster) }

func findCluster(path, system string) (*Cluster, error) {
	if path == "" {
		path = os.Getenv(ClusterVariable)
	}
	if path != "" {
		return ReadCluster(path)
	}
	// A process that has changed its user often keeps a working directory and a home that it may not enter.
	if _, err := os.Stat("."); err == nil {
		if c, err := ReadCluster(LocalCluster); !absent(err) {
			return c, err
		}
	}
	paths := []string{system}
	if user, err := UserCluster(); err == nil {
		paths = []string{user, system}
	}
	for _, path := range paths {
		if c, err := ReadCluster(path); !absent(err) && !errors.Is(err, os.ErrPermission) {
			return c, err
		}
	}
	return nil, nil
}

// absent reports whether an error means that there is no such file. A service's home may be /dev/null.
func absent(err error) bool { return errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

// ReadCluster reads the cluster file at path, which may also be its directory. Relative paths in the file are
// resolved against that directory.
func ReadCluster(path string) (*Cluster, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, ClusterFile)
	}
	text, err := inputfile.Read(path, maxClusterBytes)
	if err != nil {
		return nil, fmt.Errorf("cluster file: %w", err)
	}
	c := &Cluster{Path: path}
	if err := strict.JSON(text, c); err != nil {
		return nil, fmt.Errorf("cluster file: %s is not JSON as leaderd writes it: %w", path, err)
	}
	if len(c.Nodes) == 0 {
		return nil, fmt.Errorf("cluster file: %s names no nodes", path)
	}
	for _, file := range c.files() {
		if *file != "" && !filepath.IsAbs(*file) {
			*file = filepath.Join(filepath.Dir(path), *file)
		}
	}
	return c, nil
}

// files are all that it names. A relative path starts at its own folder.
func (c *Cluster) files() []*string {
	all := []*string{&c.CA}
	if c.Witness != NoWitness {
		all = append(all, &c.Witness)
	}
	for _, client := range c.Clients {
		if client != nil {
			all = append(all, &client.Cert, &client.Key, &client.TokenFile)
		}
	}
	return all
}

// Endpoints returns the gRPC addresses of the nodes.
func (c *Cluster) Endpoints() []string {
	all := make([]string, 0, len(c.Nodes))
	for _, n := range c.Nodes {
		if n.GRPC != "" {
			all = append(all, n.GRPC)
		}
	}
	return all
}

// Member returns the TLS files with which a member calls the nodes.
func (c *Cluster) Member() transport.Files {
	files := transport.Files{CA: c.CA}
	if own := c.Clients["member"]; own != nil {
		files.Cert, files.Key = own.Cert, own.Key
	}
	return files
}

// locate finds the cluster and who this process is, as far as neither was told. lack is the result of useCredential.
func (o *Options) locate() (lack string, err error) {
	var witnessInFile string
	defer func() { o.findWitness(witnessInFile) }()
	if len(o.Endpoints) == 0 {
		c, err := FindCluster("")
		if err != nil {
			return "", err
		}
		if c == nil {
			return "", fmt.Errorf("no cluster found: Options.Endpoints is empty and there is no cluster file; "+
				"start a local cluster with `make run` or `leaderd dev`, set %s to a cluster file, or install a readable %s",
				ClusterVariable, SystemCluster)
		}
		if os.Getenv(storeVariable) != "" { // the same scope in two registries has two leaders
			return "", fmt.Errorf("%s and the cluster file %s name two registries; unset the variable or set Options.Endpoints "+
				"to use the cluster, or pass the URL to pgdirect.Open, etcddirect.Open or redisdirect.Open", storeVariable, c.Path)
		}
		o.Endpoints, witnessInFile = c.Endpoints(), c.Witness
		if o.TLS == (transport.Files{}) {
			if lack, err = o.useCredential(c); err != nil {
				return "", err
			}
		}
	}
	if lack != "" {
		return lack, nil
	}
	return "", o.findMember()
}
