//go:build setup

package clients_test

import (
	"bufio"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// These tests cover what the Python package must have in common with Go. ci/clients-python runs the package's own tests.

func pythonProgram(t *testing.T, source string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "python3", append([]string{"-B", "-c", source}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../clients/python/src", "OMNIRELAY_WITNESS=off", "no_proxy=*")
	return cmd
}

func TestPythonPeriodsHaveTheKeysOfGo(t *testing.T) {
	t.Parallel()
	const program = `
import sys
from leadership._period import key_of, parse_period
for line in sys.stdin:
    text, zone, moment = line.split()
    period = parse_period(text, zone)
    print(line.strip(), key_of(period.start(int(moment))), period.schedule)
`
	// These zones skip or repeat midnight, half an hour, and a whole day.
	zones := []string{"UTC", "Europe/Berlin", "Europe/Dublin", "America/Havana", "America/Sao_Paulo", "Australia/Lord_Howe", "Pacific/Apia"}
	random := rand.New(rand.NewPCG(1, 2))
	var input strings.Builder
	var want []string
	for _, zone := range zones {
		location, err := time.LoadLocation(zone)
		must(t, err)
		for _, text := range strings.Fields("7s 90s 15m 1h 1h0m5s 90m 2h 150m 24h 1d 7d 1w 2w 1mo 3mo") {
			period, err := client.ParsePeriod(text)
			must(t, err)
			period.Location = location
			for range 100 {
				moment := time.Date(2011, 1, 1+random.IntN(3*365), 0, 0, 0, 0, location)
				if _, change := moment.ZoneBounds(); !change.IsZero() {
					moment = change
				}
				moment = moment.Add(time.Duration(random.IntN(6*3600)-2*3600) * time.Second)
				line := fmt.Sprint(text, " ", zone, " ", moment.Unix())
				input.WriteString(line + "\n")
				want = append(want, fmt.Sprint(line, " ", period.Start(moment).Format(time.RFC3339Nano), " ", period))
			}
		}
	}
	cmd := pythonProgram(t, program)
	cmd.Stdin = strings.NewReader(input.String())
	out, err := cmd.CombinedOutput()
	got := strings.Split(strings.TrimSpace(string(out)), "\n")
	if err != nil || len(got) != len(want) {
		t.Fatalf("%v: got %d lines, want %d; the last is %s", err, len(got), len(want), got[len(got)-1])
	}
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("Python says %q, Go says %q", got[i], want[i])
		}
	}
}

func TestPythonGuardRefusesAStaleGoLeader(t *testing.T) {
	t.Parallel()
	const program = `
import sys, wsgiref.simple_server as server
from leadership.guard import WSGIGuard
httpd = server.make_server("127.0.0.1", 0, WSGIGuard(server.demo_app, scope="billing/eu", marks=sys.argv[1]))
print(f"http://127.0.0.1:{httpd.server_port}", flush=True)
httpd.serve_forever()
`
	reader, writer, err := os.Pipe()
	must(t, err)
	defer reader.Close()
	cmd := pythonProgram(t, program, t.TempDir())
	cmd.Stdout = writer
	harness.Start(t, cmd)
	must(t, writer.Close())
	url, err := bufio.NewReader(reader).ReadString('\n')
	must(t, err)

	for _, step := range []struct{ fence, required uint64 }{{7, 0}, {fence.MaxFence, 0}, {7, fence.MaxFence}} {
		ctx := fence.With(t.Context(), fence.Authority{Scope: "billing/eu", Fence: step.fence, Term: 3, Leader: "billing-1"})
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSpace(url), nil)
		must(t, err)
		response, err := (&http.Client{Transport: fence.Transport(http.DefaultTransport)}).Do(request)
		must(t, err)
		stale, isStale := fence.StaleResponse(response)
		must(t, response.Body.Close())
		if step.required == 0 && response.StatusCode != http.StatusOK || step.required != 0 && (!isStale || stale.Required != step.required) {
			t.Fatalf("%+v: got %s and %v", step, response.Status, stale)
		}
	}
}

// The leader has no certificate and no cluster file.
func TestGoGuardRefusesAStalePythonLeaderWithABearerToken(t *testing.T) {
	t.Parallel()
	const program = `
import leadership, sys, unittest, urllib.error, urllib.request
node, ca, token, resource = sys.argv[1:]
case, options = unittest.TestCase(), {"endpoints": [node], "ca": ca, "ttl": 60}
def write(lease):
    urllib.request.urlopen(urllib.request.Request(resource, headers=lease.headers)).close()
with leadership.lead("billing/eu", bearer=token, **options) as old:
    write(old)
with leadership.lead("billing/eu", bearer=lambda: token + "\n", **options) as new:
    write(new)
    case.assertEqual(leadership.leader("billing/eu", bearer=token, **options).member, "billing-1")
case.assertRaisesRegex(urllib.error.HTTPError, "409", write, old)
case.assertRaisesRegex(leadership.Refused, "denied", leadership.run, "payroll", print, bearer=token, **options)
case.assertRaisesRegex(leadership.Refused, "unauthenticated", leadership.run, "billing/eu", print, bearer=token[:-8], **options)
`
	dir := t.TempDir()
	keys, ca := filepath.Join(dir, "jwks.json"), filepath.Join(dir, "ca.pem")
	token := pythonBearerToken(t, keys)
	c := harness.New(t, harness.Options{Nodes: 1, Settings: fmt.Sprintf("access:\n  bearer: {jwks: %q, audience: python}\n", keys)})
	must(t, os.WriteFile(ca, c.Authority.CertPEM(), 0o600))

	marks, err := fence.OpenFile(filepath.Join(dir, "marks"))
	must(t, err)
	defer func() { _ = marks.Close() }()
	guard, err := fence.New(t.Context(), fence.Options{Marks: marks})
	must(t, err)
	resource := httptest.NewServer(guard.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil))
	defer resource.Close()

	if out, err := pythonProgram(t, program, "https://"+c.Nodes[0].HTTP, ca, token, resource.URL).CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}

// pythonBearerToken returns a token for the member billing-1, and writes the key that verifies it to a file.
func pythonBearerToken(t *testing.T, keys string) string {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	encode := base64.RawURLEncoding.EncodeToString
	must(t, os.WriteFile(keys, fmt.Appendf(nil, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "k", "x": %q}]}`, encode(public)), 0o600))
	claims, err := json.Marshal(map[string]any{
		"aud": "python", "sub": "billing", "exp": time.Now().Add(time.Hour).Unix(),
		"roles": []string{"mesh.member"}, "member": "billing-1", "grants": []map[string]string{{"id": "billing/*"}},
	})
	must(t, err)
	signed := encode([]byte(`{"alg": "EdDSA", "kid": "k"}`)) + "." + encode(claims)
	return signed + "." + encode(ed25519.Sign(private, []byte(signed)))
}
