//go:build setup

package clients_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// nginxConfig has buffers that no stream of the test can fill, and compresses everything.
const nginxConfig = `daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  gzip on;
  gzip_types *;
  server {
    listen %s;
    location / {
      proxy_pass %s;
      proxy_http_version 1.1;
      proxy_buffering on;
      proxy_buffer_size 128k;
      proxy_buffers 8 128k;
      proxy_ssl_protocols TLSv1.3;
      proxy_ssl_certificate member.pem;
      proxy_ssl_certificate_key member.pem;
    }
  }
}
`

// startNginx returns the URL of a proxy for the cluster's first node.
func startNginx(t *testing.T, c *harness.Cluster) string {
	t.Helper()
	member, err := c.Authority.IssueMember("member-1")
	must(t, err)
	dir, address := t.TempDir(), c.FreeAddress()
	must(t, os.WriteFile(filepath.Join(dir, "member.pem"), slices.Concat(member.Cert, member.Key), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, nginxConfig, address, c.Nodes[0].URL), 0o600))
	cmd := exec.Command("nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	cmd.Stderr = t.Output()
	harness.Start(t, cmd)
	harness.Await(t, within, "nginx listening", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return "http://" + address
}

// openStream returns a function that reads the stream up to the next line that contains a text.
func openStream(t *testing.T, url string) (expect func(text string)) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Within(within))
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	must(t, err)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	t.Cleanup(func() { _ = response.Body.Close() })
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", url, response.Status)
	}
	lines := bufio.NewScanner(response.Body)
	return func(text string) {
		t.Helper()
		for lines.Scan() && ctx.Err() == nil {
			if strings.Contains(lines.Text(), text) {
				return
			}
		}
		t.Fatalf("%s did not deliver %s: %v", url, text, lines.Err())
	}
}

func TestStreamsPassABufferingNginx(t *testing.T) {
	t.Parallel()
	proxy := startNginx(t, harness.New(t, harness.Options{Nodes: 1, Settings: grants}))
	leases := proxy + "/apis/coordination.k8s.io/v1/namespaces/shop/leases"
	watch := openStream(t, leases+"?watch=true")
	events := openStream(t, proxy+"/control/events/leadership?scope=later")
	events("snapshot-end")

	post := func(url, body string) {
		answer, err := harness.Ask(http.DefaultClient, harness.Within(within), http.MethodPost, url, strings.NewReader(body), http.Header{"Content-Type": {"application/json"}})
		must(t, err)
		if answer.Status/100 != 2 {
			t.Fatalf("%s: %d %s", url, answer.Status, answer.Body)
		}
	}
	post(proxy+"/control/sessions", `{"memberId": "member-1", "ttl": "60s", "stands": [{"selector": {"kind": "custom", "id": "later"}}]}`)
	events("event: ELECTED")
	post(leases, `{"metadata": {"name": "billing"}, "spec": {"holderIdentity": "pod-1", "leaseDurationSeconds": 60}}`)
	watch(`"pod-1"`)
}
