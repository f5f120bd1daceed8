package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// blockedOutput blocks every write until the test ends.
type blockedOutput struct{ t *testing.T }

func (o blockedOutput) Write(p []byte) (int, error) {
	<-o.t.Context().Done()
	return len(p), nil
}

func TestAProgramsBlockedLoggerDoesNotStallItsNode(t *testing.T) {
	t.Parallel()
	closed, elected := make(chan error, 1), make(chan client.Token, 1)
	c := configs(t, "a")[0]
	go func() {
		n, err := node.Start(t.Context(), c, node.WithLogger(slog.New(slog.NewTextHandler(blockedOutput{t}, nil))))
		if err == nil {
			campaign(t, n, elected)
			<-elected
			err = n.Close()
		}
		closed <- err
	}()
	if err := receive(t, closed); err != nil {
		t.Error(err)
	}
}

func awaitGauge(t *testing.T, metrics *prometheus.Registry, name string, want float64) {
	t.Helper()
	poll.Until(t, fmt.Sprintf("%s becoming %v", name, want), func() bool {
		for _, family := range must(metrics.Gather()) {
			if family.GetName() == "mesh_leadership_"+name && family.GetMetric()[0].GetGauge().GetValue() == want {
				return true
			}
		}
		return false
	})
}

func TestCertificatesAreRenewedUnderARunningLeader(t *testing.T) {
	t.Parallel()
	c, ca, metrics := configs(t, "a")[0], must(transport.NewAuthority("test")), prometheus.NewRegistry()
	c.Access.Grants = []access.Entry{{Match: "spiffe://test/member/worker", Grants: []access.Grant{{ID: "billing"}}}}
	dir := t.TempDir()
	member := transport.Files{CA: c.TLS.CA, Cert: filepath.Join(dir, "member.pem"), Key: filepath.Join(dir, "member-key.pem")}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	renew := func(left time.Duration) (expiry float64) {
		r := transport.Request{Identity: transport.Identity{Kind: transport.KindMember, Name: "worker"}, From: time.Now().Add(-24 * time.Hour), Until: time.Now().Add(left)}
		check(must(ca.Issue(r)).Save(member.Cert, member.Key))
		return float64(r.Until.Unix())
	}
	check(os.WriteFile(c.TLS.CA, ca.CertPEM(), 0o600))
	check(must(ca.IssueNode("a")).Save(c.TLS.Cert, c.TLS.Key))
	renew(time.Hour)
	n := start(t, c, node.WithRegisterer(metrics))
	awaitGauge(t, metrics, "ca_expiry_timestamp_seconds", float64(ca.Certificate().NotAfter.Unix()))

	sdk := must(client.New(client.Options{Endpoints: []string{n.Listeners().GRPC}, TLS: member, MemberID: "worker", TTL: 30 * time.Second, Logger: slog.New(slog.DiscardHandler)}))
	defer sdk.Close()
	leading := make(chan context.Context, 10)
	go func() {
		_ = sdk.Run(t.Context(), billing, func(ctx context.Context, _ client.Token) error {
			leading <- ctx
			<-ctx.Done()
			return nil
		})
	}()
	lease := receive(t, leading)
	awaitGauge(t, metrics, "member_certificates_expiring", 1)

	// The node keeps its certificate when it is given that of another node, so the member can reconnect.
	check(must(ca.IssueNode("b")).Save(c.TLS.Cert, c.TLS.Key))
	awaitGauge(t, metrics, "certificate_reload_failing", 1)

	awaitGauge(t, metrics, "member_certificate_expiry_timestamp_seconds", renew(30*24*time.Hour))
	awaitGauge(t, metrics, "member_certificates_expiring", 0)
	if err := context.Cause(lease); err != nil {
		t.Errorf("the leadership ended: %v", err)
	}
}
