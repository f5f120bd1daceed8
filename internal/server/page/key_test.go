package page

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/wire"
)

// listen starts a server whose handler answers with the Authorization header and the parameter key that it got.
func listen(t *testing.T, readers Readers) (s *Server, key string) {
	s, err := Listen("127.0.0.1:0", readers, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("Authorization")+r.URL.Query().Get("key"))
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	found := regexp.MustCompile(`^http://127\.0\.0\.1:\d+/#key=(\w{26,})$`).FindStringSubmatch(s.Link())
	if found == nil {
		t.Fatalf("the link is %q", s.Link())
	}
	return s, found[1]
}

// send writes a request's method and target as they are, which an http.Client would not.
func send(t *testing.T, s *Server, request, authorization string) (status int, body []byte) {
	conn, err := net.Dial("tcp", strings.TrimPrefix(s.URL(), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\n\r\n", request, authorization)
	response, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: strings.Fields(request)[0]})
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, body
}

func TestChangesAndDebugRoutesNeedTheKey(t *testing.T) {
	s, key := listen(t, LocalUsers)
	_, earlier := listen(t, LocalUsers)
	basic := func(pair string) string { return "Basic " + base64.StdEncoding.EncodeToString([]byte(pair)) }
	for _, request := range []string{
		"POST /control/scopes/retire", "PUT /metrics", "PATCH /", "DELETE /control/leaders", "get /metrics",
		"GET /debug/settings", "GET /debug/pprof/heap?key=" + key, "GET /debug", "GET //debug/settings", "GET /./debug/settings",
		"GET /control/../debug/settings", "GET /control/%2e%2e/debug/settings", "GET /%64ebug/settings", "GET /debug%2Fsettings",
		"GET /debug/%2e%2e/metrics", "GET http://localhost/debug/settings", "GET x:https://localhost/debug/settings",
		"GET /apis/coordination.k8s.io/v1/namespaces/a/leases/b",
	} {
		for _, wrong := range []string{"", "Bearer", "Bearer " + earlier, "Bearer " + key[1:], "Bearer " + key + "A", key, basic(key + ":")} {
			status, body := send(t, s, request, wrong)
			var problem wire.Problem
			if json.Unmarshal(body, &problem) != nil || status != http.StatusForbidden || !strings.Contains(problem.Detail, "open the link") {
				t.Errorf("%s with %q: %d %s", request, wrong, status, body)
			}
		}
		for _, right := range []string{"Bearer " + key, "bearer " + key, basic(":" + key), basic("pprof:" + key)} {
			if status, forwarded := send(t, s, strings.TrimSuffix(request, "?key="+key), right); status != http.StatusOK || len(forwarded) > 0 {
				t.Errorf("%s with %q: %d, and the handler got %q", request, right, status, forwarded)
			}
		}
	}
	if status, _ := send(t, s, "HEAD /debug/settings", ""); status != http.StatusForbidden {
		t.Errorf("HEAD /debug/settings: %d", status)
	}
}

func TestOnlyFilesMetricsAndProbesAreOpenToOthersThanKeyHolders(t *testing.T) {
	s, key := listen(t, KeyHolders)
	check := func(request, authorization string, want int) {
		t.Helper()
		if status, body := send(t, s, request, authorization); status != want || status == http.StatusOK && len(body) > 0 {
			t.Errorf("%s with %q: %d %s", request, authorization, status, body)
		}
	}
	for _, request := range []string{"GET /", "GET /page.js", "GET /page.css", "GET /metrics", "HEAD /metrics", "GET /healthz", "GET /readyz"} {
		check(request, "", http.StatusOK)
	}
	for _, request := range []string{
		"GET " + VerdictPath, "GET " + eventsPath, "GET /control/jobs", "GET /control/audit", "HEAD /control/status", "POST /metrics",
		"GET /metrics/../control/jobs", "GET /page.js/%2e%2e/control/jobs", "GET /control/jobs?/metrics", "GET /unknown.js",
	} {
		check(request, "", http.StatusForbidden)
		check(request, "Bearer old", http.StatusForbidden)
		check(request, "Bearer "+key, http.StatusOK)
	}
	check("GET "+eventsPath+"?key="+key, "", http.StatusOK)
	check("GET "+eventsPath+"?key=old", "", http.StatusForbidden)
	check("GET /control/jobs?key="+key, "", http.StatusForbidden)
}

func TestLocalUsersNeedNoKeyForOrdinaryReads(t *testing.T) {
	s, _ := listen(t, LocalUsers)
	for _, request := range []string{"GET /", "GET /page.js", "GET /metrics", "HEAD /metrics", "GET " + VerdictPath, "GET /control/leaders?scope=/debug/", "GET " + eventsPath + "?key=old"} {
		if status, forwarded := send(t, s, request, "Bearer old"); status != http.StatusOK || len(forwarded) > 0 {
			t.Errorf("%s: %d, and the handler got %q", request, status, forwarded)
		}
	}
}
