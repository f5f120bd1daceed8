package kubecerts

import (
	"errors"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/text/duration"
	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/internal/text/strict"
)

const (
	// maxObjectBytes is the most that Kubernetes stores in a secret or a config map, such as the one with the plan.
	maxObjectBytes = 1 << 20
	// minLifetime leaves the kubelet time to deliver a renewed certificate. The chart has the same limit.
	minLifetime = 6 * time.Minute
)

// Plan lists the objects that must exist. deploy/helm/templates/_job.tpl writes it.
type Plan struct {
	Cluster   string            `json:"cluster"`
	Namespace string            `json:"namespace"` // of the secrets
	Labels    map[string]string `json:"labels"`    // of the secrets and config maps; the CA has none, so that no selector deletes it

	// CASecret names the secret with the CA that issues the certificates. If something else issues them, CAFile names a file
	// with the certificates to trust, and the plan has only config maps.
	CASecret string `json:"caSecret"`
	CAFile   string `json:"caFile"`

	Lifetime   string      `json:"lifetime"` // of a certificate, such as 30d
	Secrets    []Secret    `json:"secrets"`  // the first is that of the nodes
	ConfigMaps []ConfigMap `json:"configMaps"`

	// ClusterFiles has the text of the cluster files, by a name to which secrets and config maps refer.
	ClusterFiles map[string]string `json:"clusterFiles"`

	lifetime time.Duration
}

// Secret is a secret with certificates.
type Secret struct {
	Name         string        `json:"name"`
	CA           string        `json:"ca"`          // the entry with the certificates to trust
	ClusterFile  string        `json:"clusterFile"` // a key of [Plan.ClusterFiles], or empty
	Certificates []Certificate `json:"certificates"`
}

// Certificate is one identity in a [Secret].
type Certificate struct {
	Kind  transport.Kind `json:"kind"`
	Name  string         `json:"name"`
	Role  transport.Role `json:"role"`  // of a client
	Hosts []string       `json:"hosts"` // of a node
	Cert  string         `json:"cert"`  // the entry with the certificate
	Key   string         `json:"key"`   // the entry with its key
}

// ConfigMap is a config map from which workloads learn the nodes and the CA.
type ConfigMap struct {
	Namespace   string `json:"namespace"`
	Name        string `json:"name"`
	ClusterFile string `json:"clusterFile"` // a key of [Plan.ClusterFiles]
}

// ReadPlan reads and checks the plan in a file.
func ReadPlan(path string) (*Plan, error) {
	text, err := inputfile.Read(path, maxObjectBytes)
	if err != nil {
		return nil, err
	}
	plan, err := parsePlan(text)
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid plan: %w; use the chart of this image's release", path, err)
	}
	return plan, nil
}

func parsePlan(text []byte) (p *Plan, err error) {
	p = &Plan{}
	if err := strict.JSON(text, p); err != nil {
		return nil, err
	}
	if (p.CASecret == "") == (p.CAFile == "") || (p.CASecret == "") != (len(p.Secrets) == 0) {
		return nil, errors.New("it must have either caSecret and secrets, or caFile")
	}
	if p.CASecret == "" {
		return p, nil
	}
	if p.lifetime, err = duration.Parse(p.Lifetime); err != nil || p.lifetime < minLifetime {
		return nil, fmt.Errorf("the lifetime %q must be a duration of at least %v", p.Lifetime, minLifetime)
	}
	for _, s := range p.Secrets {
		if s.Name == p.CASecret {
			return nil, fmt.Errorf("the secret %s cannot hold both the CA and certificates", s.Name)
		}
	}
	return p, nil
}
