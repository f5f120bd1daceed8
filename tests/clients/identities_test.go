//go:build setup

package clients_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// company is a CA and a token issuer, and a node that trusts them as docs/operate/mesh.md shows.
type company struct {
	*harness.Cluster
	dir            string
	ca             *x509.Certificate
	key, clientKey ed25519.PrivateKey
}

func newCompany(t *testing.T) *company {
	c := &company{dir: t.TempDir(), ca: &x509.Certificate{Subject: pkix.Name{CommonName: "company"}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}}
	_, c.key, _ = ed25519.GenerateKey(nil)
	_, c.clientKey, _ = ed25519.GenerateKey(nil)
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: c.key.Public()}}})
	must(t, err)
	settings := strings.NewReplacer("company-ca.pem", c.save(t, "ca.pem", c.sign(t, c.ca, c.key)),
		"audience:", "jwks: "+c.save(t, "keys.json", keys)+", audience:").Replace(harness.Printed(t, "../../docs/operate/mesh.md", "yaml"))
	settings += `    - {from: sso, match: "sub:account:*", roles: [mesh.member], member: "shop.*", scopes: ["shop.search/*"]}` + "\n"
	c.Cluster = harness.New(t, harness.Options{Nodes: 1, Settings: settings})
	return c
}

func (c *company) save(t *testing.T, name string, content []byte) (path string) {
	path = filepath.Join(c.dir, name)
	must(t, os.WriteFile(path+".new", content, 0o600))
	must(t, os.Rename(path+".new", path))
	return path
}

func (c *company) sign(t *testing.T, template *x509.Certificate, key ed25519.PrivateKey) []byte {
	der, err := x509.CreateCertificate(rand.Reader, template, c.ca, key.Public(), c.key)
	must(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// certificate issues one for a SPIFFE id or a common name.
func (c *company) certificate(t *testing.T, name string, life time.Duration) transport.Pair {
	template := &x509.Certificate{NotBefore: time.Now().Add(-time.Second), NotAfter: time.Now().Add(life), Subject: pkix.Name{CommonName: name}}
	if uri, _ := url.Parse(name); uri.Scheme != "" {
		template.URIs, template.Subject = []*url.URL{uri}, pkix.Name{}
	}
	key, err := x509.MarshalPKCS8PrivateKey(c.clientKey)
	must(t, err)
	return transport.Pair{Cert: c.sign(t, template, c.clientKey), Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})}
}

// issue writes the files of a credential. A name with the prefix sub: gets a token.
func (c *company) issue(t *testing.T, file, name string, life time.Duration, groups ...string) *client.ClusterClient {
	subject, isToken := strings.CutPrefix(name, "sub:")
	if !isToken {
		pair := c.certificate(t, name, life)
		return &client.ClusterClient{Cert: c.save(t, file+".pem", pair.Cert), Key: c.save(t, file+".key", pair.Key)}
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: c.key}, nil)
	must(t, err)
	token, err := jwt.Signed(signer).Claims(map[string]any{"iss": "https://login.example.com", "aud": "leaderd", "sub": subject,
		"groups": groups, "exp": time.Now().Add(life - access.Leeway).Unix()}).Serialize()
	must(t, err)
	return &client.ClusterClient{TokenFile: c.save(t, file+".jwt", []byte(token+"\n"))}
}

// clusterFile writes a cluster file that has only this credential.
func (c *company) clusterFile(t *testing.T, role string, credential *client.ClusterClient) *client.Cluster {
	f, err := client.ReadCluster(c.ManifestPath())
	must(t, err)
	f.Clients = map[string]*client.ClusterClient{role: credential}
	text, err := json.Marshal(f)
	must(t, err)
	f.Path = c.save(t, rand.Text()+".json", text)
	return f
}

const (
	pythonLeader = `
import leadership, os, time
def work(lease):
    while lease.held(): time.sleep(0.1)
leadership.run(os.environ["PREFIX"] + "/python", work, ttl=2)
`
	nodeLeader = `
import { run } from './package/dist/esm/index.js'
await run(process.env.PREFIX + '/node', async lease => { while (lease.held()) await lease.sleep(100) }, { ttl: 2000 })
`
)

func TestEveryClientLeadsWithEveryCredentialAndOutlastsALateRenewal(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	for member, name := range map[string]string{
		"billing": "spiffe://cluster.local/ns/shop/sa/billing", "reports": "reports", "shop.search": "sub:account:search",
	} {
		t.Run(member, func(t *testing.T) {
			t.Parallel()
			programs := []*exec.Cmd{pythonProgram(t, pythonLeader), nodePackageProgram(t, nodeLeader)}
			lasting := c.clusterFile(t, "member", c.issue(t, member+"-lasting", name, time.Hour))
			outputOf(t, harness.Omnirelay("run", "--cluster", lasting.Path, "--ttl", "1m", "--scope", member+"/command", "--", "true"))
			reader := controlpb.NewLeadershipRegistryServiceClient(clientOf(t, lasting, 0))
			awaitLeaders := func(want int, meanwhile func()) {
				harness.Await(t, within, "the leaders", func() error {
					meanwhile()
					answer, err := reader.ListLeaders(t.Context(), &controlpb.ListLeadersRequest{})
					tokens := slices.DeleteFunc(answer.GetTokens(), func(token *controlpb.LeadershipToken) bool { return token.GetLeaderId() != member })
					if err == nil && len(tokens) != want {
						return fmt.Errorf("got %v, want %d scopes led by %s", tokens, want, member)
					}
					return err
				})
			}

			const life = 6 * time.Second
			f, renew := c.clusterFile(t, "member", c.issue(t, member, name, life)), func() { c.issue(t, member, name, life) }
			campaign(t, clientOf(t, f, 0), member+"/go")
			for _, cmd := range programs {
				cmd.Env = append(cmd.Environ(), "OMNIRELAY_CLUSTER="+f.Path, "PREFIX="+member, "OMNIRELAY_WITNESS=off")
				harness.Start(t, cmd)
			}
			awaitLeaders(3, renew)
			awaitLeaders(0, func() {})
			awaitLeaders(3, renew)
		})
	}
}

func TestEveryClientNamesTheFileOfARefusedToken(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	for _, token := range []*client.ClusterClient{
		c.issue(t, "expired", "sub:account:search", -time.Hour), c.issue(t, "without-grant", "sub:nobody", time.Hour),
	} {
		member, admin := c.clusterFile(t, "member", token), c.clusterFile(t, "admin", token).Path
		check := func(who any, out []byte, err error) {
			if text := fmt.Sprint(string(out), err); err == nil || !strings.Contains(text, "the token is from the file "+token.TokenFile) {
				t.Errorf("%v does not name %s: %s", who, token.TokenFile, text)
			}
		}
		sdk := clientOf(t, member, 0)
		_, err := controlpb.NewLeadershipRegistryServiceClient(sdk).ListLeaders(t.Context(), &controlpb.ListLeadersRequest{})
		if check("a call", nil, err); client.Reason(err) == "" {
			t.Errorf("the refusal has lost its reason: %v", err)
		}
		check("a lock", nil, sdk.Lock(t.Context(), client.Scope{ID: "shop.search/go"}, func(context.Context, client.Token) error { return nil }))
		for _, cmd := range []*exec.Cmd{
			pythonProgram(t, pythonLeader), nodePackageProgram(t, nodeLeader),
			harness.Omnirelay("run", "--scope", "shop.search/command", "--", "true"),
			harness.Omnirelay("run", "--scope", "shop.search/command", "--once", "k", "--", "true"),
			harness.Omnirelay("status", "--cluster", admin, "--timeout", "1m"),
			harness.Omnirelay("mesh", "scopes", "list", "--cluster", admin, "--timeout", "1m", "--url", c.Nodes[0].URL),
		} {
			cmd.Env = append(cmd.Environ(), "OMNIRELAY_CLUSTER="+member.Path, "PREFIX=shop.search", "OMNIRELAY_WITNESS=off")
			out, err := cmd.CombinedOutput()
			check(cmd, out, err)
		}
		for who, text := range map[string]string{"support-bundle": bundleText(t, admin), "page": pageNotes(t, admin)} {
			if !strings.Contains(text, "the token is from the file "+token.TokenFile) {
				t.Errorf("%s does not name %s: %s", who, token.TokenFile, text)
			}
		}
	}
}

func bundleText(t *testing.T, cluster string) string {
	archive, err := harness.Omnirelay("support-bundle", "--cluster", cluster, "--timeout", "1m", "-").Output()
	must(t, err)
	unpacked, err := gzip.NewReader(bytes.NewReader(archive))
	must(t, err)
	text, err := io.ReadAll(unpacked)
	must(t, err)
	return string(text)
}

// pageNotes returns what the page command prints while it forwards one request.
func pageNotes(t *testing.T, cluster string) string {
	var notes strings.Builder
	cmd := harness.Omnirelay("mesh", "page", "--cluster", cluster, "--port", "0")
	cmd.Stderr = &notes
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	stop := func() { _, _ = cmd.Process.Kill(), cmd.Wait() }
	t.Cleanup(stop)
	address := ""
	for lines := bufio.NewReader(out); address == ""; {
		line, err := lines.ReadString('\n')
		must(t, err)
		address = harness.PageURL(line)
	}
	response, err := http.Get(address + "/control/leaders")
	must(t, err)
	must(t, response.Body.Close())
	stop()
	return notes.String()
}

func clientOf(t *testing.T, f *client.Cluster, ttl time.Duration) *client.Client {
	c, err := client.New(client.Options{Endpoints: f.Endpoints(), TLS: f.Member(), TokenFile: f.Clients["member"].TokenFile, TTL: ttl, Witness: client.NoWitness})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func campaign(t *testing.T, c *client.Client, scope string) {
	go func() {
		_ = c.Run(t.Context(), []client.Scope{{ID: scope}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
	}()
}

func TestAnOperatorsTokenHasTheRoleOfItsGroup(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	file := c.clusterFile(t, "admin", c.issue(t, "operator", "sub:operator-1", time.Hour, "sre")).Path
	overHTTP := " --url " + strings.Replace(c.Nodes[0].URL, "127.0.0.1", "localhost", 1)
	for _, step := range []struct {
		command, says string
		code          int
	}{
		{"status --nodes", "healthy", 0},
		{"mesh scopes cordon global-control", "global-control", 0},
		{"mesh leaders audit --scope global-control -o json" + overHTTP, "issuer/sso/sub:operator-1", 0},
		{"mesh scopes declare other", `add {from: sso, match: "sub:operator-1", roles: [mesh.admin]} to access.grants`, 1},
		{"mesh scopes list" + strings.Replace(overHTTP, "https", "http", 1), "never sent without TLS", 1},
	} {
		out, code := harness.Output(t, within, "omnirelay", append(strings.Fields(step.command), "--cluster", file, "--timeout", "1m")...)
		if code != step.code || !strings.Contains(out, step.says) {
			t.Errorf("%s ended with %d: %s", step.command, code, out)
		}
	}
}

func TestThePageForwardsATokenAndATraceparent(t *testing.T) {
	t.Parallel()
	const trace = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"
	c := newCompany(t)
	file := c.clusterFile(t, "operate", c.issue(t, "operator", "sub:operator-1", time.Hour, "sre")).Path
	page := harness.StartOfUser(t, t.TempDir(), harness.Omnirelay().Path, "mesh", "page", "--port", "0", "--cluster", file).Awaits("#key=")
	address, key, _ := strings.Cut(page[len(page)-1], "/#key=")
	outputOf(t, exec.Command("curl", "-fsS", "--noproxy", "*", "-H", "traceparent: "+trace, "-H", "Content-Type: application/json",
		"-d", `{"scopes": ["global-control"]}`, "--oauth2-bearer", key, address+"/control/scopes/cordon"))
	if out, _ := harness.Output(t, within, "omnirelay", "mesh", "leaders", "audit", "--scope", "global-control", "-o", "json", "--cluster", file); !strings.Contains(out, trace) {
		t.Errorf("the audit trail lacks the traceparent: %s", out)
	}
}

func TestAWorkloadsCAMakesNeitherANodeNorAnAdministrator(t *testing.T) {
	t.Parallel()
	c := newCompany(t)
	response, err := c.ClientOf(c.certificate(t, "spiffe://cluster-test/client/admin", time.Hour)).Get(c.Nodes[0].URL + "/control/leaders")
	must(t, err)
	if response.Body.Close(); response.StatusCode != http.StatusForbidden {
		t.Errorf("an administrator's URI got %s", response.Status)
	}
	config := c.ClientTLS(c.certificate(t, "spiffe://cluster-test/node/"+c.Nodes[0].ID, time.Hour))
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &config.Certificates[0], nil }
	conn, err := tls.Dial("tcp", c.Nodes[0].Peer, config)
	must(t, err)
	defer func() { _ = conn.Close() }()
	if _, err := conn.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "unknown certificate authority") {
		t.Errorf("the peer listener answered a node's URI with %v", err)
	}
}
