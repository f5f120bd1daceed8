package config

import (
	"strings"
	"testing"
	"time"
)

func inCode() Config {
	c := Default()
	c.NodeID, c.ClusterID, c.DataDir = "a", "test", "data"
	c.TLS = TLS{Cert: "a.pem", Key: "a-key.pem", CA: "ca.pem"}
	c.Listeners.HTTP, c.Listeners.GRPC, c.Listeners.Peer = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"
	return c
}

func TestCompleteDerivesSettingsAsAFileDoes(t *testing.T) {
	const file = `mesh:
  leadership:
    nodeId: a
    clusterId: test
    dataDir: data
    tls: {cert: a.pem, key: a-key.pem, ca: ca.pem}
    listeners: {http: "127.0.0.1:1", grpc: "127.0.0.1:2", peer: "127.0.0.1:3"}
    leaseDuration: 2s
    evaluationInterval: 70ms
    registry: {store: redis, redis: {address: "127.0.0.1:4"}}
`
	want, problems := parse("a.yaml", []byte(file), nil)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	c := inCode()
	c.LeaseDuration, c.EvaluationInterval = 2*time.Second, 70*time.Millisecond
	c.Registry = Registry{Store: StoreRedis, Redis: Redis{Address: "127.0.0.1:4"}}
	for _, from := range []*Config{&c, want} {
		got, err := from.Complete()
		if err != nil {
			t.Fatal(err)
		}
		if differing := got.Changed(want); len(differing) > 0 {
			t.Errorf("these settings differ from the file's: %v", differing)
		}
	}
}

func TestCompleteValidatesAndCopies(t *testing.T) {
	c := inCode()
	c.Scopes = []Scope{{ID: "billing", Labels: map[string]string{"tier": "gold"}}}
	done, err := c.Complete()
	if err != nil {
		t.Fatal(err)
	}
	c.Scopes[0].ID, c.Scopes[0].Labels["tier"] = "other", "lead"
	if s := done.Scopes[0]; s.ID != "billing" || s.Labels["tier"] != "gold" {
		t.Errorf("the copy changed with the original: %+v", s)
	}
	c.NodeID, c.Registry.Redis.Address = "", "127.0.0.1:4"
	_, err = c.Complete()
	for _, want := range []string{"nodeId: is missing", "registry.redis: is set, but registry.store is raft"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
