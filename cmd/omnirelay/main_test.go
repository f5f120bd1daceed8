package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/api"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

func TestMain(m *testing.M) {
	supervisor.Enter() // its helpers are this program under other names
	testscript.Main(m, map[string]func(){"omnirelay": main})
}

// TestScripts tells what the commands say and do, one story a file. Each has a node
// of its own, which it changes with `node` and whose APIs cluster.json names.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			s := newSite(env.T().(testing.TB), env.WorkDir)
			env.Values[siteKey{}] = s
			env.Setenv("GRPC", s.address)
			env.Defer(s.cut)
			web := httptest.NewUnstartedServer(http.NotFoundHandler())
			web.TLS, web.EnableHTTP2 = serverTLS(s.tb, s.authority, "node-1"), true
			web.StartTLS()
			env.Setenv("WEB", web.Listener.Addr().String())
			env.Defer(web.Close)
			env.Setenv("URL", s.serveHTTP(env))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"node": nodeCommand, "await": awaitCommand, "code": codeCommand},
	})
}

type siteKey struct{}

// site is a node that is served over TLS on a loopback port.
type site struct {
	tb        testing.TB
	node      *apitest.Node
	sessions  map[string]uint64
	authority *transport.Authority
	address   string
	calls     *api.Server
	server    *grpc.Server
}

func newSite(tb testing.TB, folder string) *site {
	authority, err := transport.NewAuthority("demo")
	if err != nil {
		tb.Fatal(err)
	}
	s := &site{tb: tb, node: apitest.New(tb), sessions: map[string]uint64{}, authority: authority, address: freeAddress(tb)}
	s.serve()
	s.start()
	s.save(folder)
	return s
}

// serve makes what is called, behind its gate.
func (s *site) serve() {
	authenticator, err := access.New(access.Options{Cluster: "demo"})
	if err != nil {
		s.tb.Fatal(err)
	}
	limiter, err := access.NewLimiter(access.Limits{RequestsPerSecond: 1000, Burst: 1000, StreamsPerCaller: 8, SessionsPerMember: 4})
	if err != nil {
		s.tb.Fatal(err)
	}
	s.calls = api.New(service.New(service.Options{
		Source: s.node, Gate: access.Gate{Authenticator: authenticator, Limiter: limiter}, Cluster: "demo", NodeID: "node-1", Window: time.Second, Heartbeat: time.Second,
		Attach: func(func(core.ReplicaMessage)) (service.Attachment, error) {
			return nil, errors.New("this node has no loop that members could attach to")
		},
	}), api.Options{})
}

func serverTLS(tb testing.TB, authority *transport.Authority, node string) *tls.Config {
	pair, err := authority.IssueNode(node)
	if err != nil {
		tb.Fatal(err)
	}
	cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		tb.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authority.CertPEM())
	return &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: pool}
}

// start serves the API, after a cut at the address it had.
func (s *site) start() {
	s.server = grpc.NewServer(append(s.calls.ServerOptions(), grpc.Creds(credentials.NewTLS(serverTLS(s.tb, s.authority, "node-1"))))...)
	s.calls.Register(s.server)
	l, err := net.Listen("tcp", s.address)
	if err != nil {
		s.tb.Fatal(err)
	}
	server := s.server
	go func() { _ = server.Serve(l) }()
}

// serveHTTP serves the HTTP API, writes cluster-http.json, which names only that, and returns its URL.
func (s *site) serveHTTP(env *testscript.Env) string {
	web := httptest.NewUnstartedServer(s.calls.Handler())
	web.TLS, web.EnableHTTP2 = serverTLS(s.tb, s.authority, "node-1"), true
	web.StartTLS()
	env.Defer(web.Close)
	s.writeJSON(env.WorkDir, "cluster-http.json", map[string]any{"nodes": []any{map[string]any{"id": "node-1", "http": web.URL}}, "ca": "ca.pem",
		"clients": map[string]any{"admin": map[string]string{"cert": "admin.pem", "key": "admin-key.pem"}}})
	return web.URL
}

// cut ends the API and every connection to it.
func (s *site) cut() { s.server.Stop() }

// save writes cluster.json, and cluster-2.json whose first node is not there.
func (s *site) save(folder string) {
	clients := map[string]any{}
	for _, role := range []transport.Role{transport.RoleRead, transport.RoleAdmin} {
		pair, err := s.authority.IssueClient(role)
		if err != nil {
			s.tb.Fatal(err)
		}
		cert, key := string(role)+".pem", string(role)+"-key.pem"
		if err := pair.Save(filepath.Join(folder, cert), filepath.Join(folder, key)); err != nil {
			s.tb.Fatal(err)
		}
		clients[string(role)] = map[string]string{"cert": cert, "key": key}
	}
	s.write(folder, "ca.pem", s.authority.CertPEM())
	here := map[string]any{"id": "node-1", "grpc": s.address}
	gone := map[string]any{"id": "node-0", "grpc": freeAddress(s.tb)}
	s.writeJSON(folder, "cluster.json", map[string]any{"nodes": []any{here}, "ca": "ca.pem", "clients": clients})
	s.writeJSON(folder, "cluster-2.json", map[string]any{"nodes": []any{gone, here}, "ca": "ca.pem", "clients": clients})
	s.writeJSON(folder, "cluster-gone.json", map[string]any{"nodes": []any{gone}, "ca": "ca.pem", "clients": clients})
	s.writeJSON(folder, "cluster-read.json", map[string]any{"nodes": []any{here}, "ca": "ca.pem", "clients": map[string]any{"read": clients["read"]}})
	// A certificate that is named for more than it is.
	s.writeJSON(folder, "cluster-pretended.json", map[string]any{"nodes": []any{here}, "ca": "ca.pem", "clients": map[string]any{"operate": clients["read"]}})
	s.writeJSON(folder, "cluster-anonymous.json", map[string]any{"nodes": []any{here}, "ca": "ca.pem"})
	s.saveStrangers(folder, here)
}

// saveStrangers writes cluster files with certificates that the node does not trust, or whose
// authority does not trust the node.
func (s *site) saveStrangers(folder string, node any) {
	other, err := transport.NewAuthority("demo")
	if err != nil {
		s.tb.Fatal(err)
	}
	s.write(folder, "other-ca.pem", other.CertPEM())
	s.writeJSON(folder, "cluster-other.json", map[string]any{"nodes": []any{node}, "ca": "other-ca.pem"})
	ended := time.Now().Add(-time.Hour)
	for name, by := range map[string]*transport.Authority{"stranger": other, "ended": s.authority} {
		pair, err := by.Issue(transport.Request{Identity: transport.Identity{Kind: transport.KindClient, Name: name, Role: transport.RoleRead},
			From: ended.Add(-time.Hour), Until: map[string]time.Time{"stranger": ended.Add(2 * time.Hour), "ended": ended}[name]})
		if err != nil {
			s.tb.Fatal(err)
		}
		if err := pair.Save(filepath.Join(folder, name+".pem"), filepath.Join(folder, name+"-key.pem")); err != nil {
			s.tb.Fatal(err)
		}
		s.writeJSON(folder, "cluster-"+name+".json", map[string]any{"nodes": []any{node}, "ca": "ca.pem",
			"clients": map[string]any{"read": map[string]string{"cert": name + ".pem", "key": name + "-key.pem"}}})
	}
}

func (s *site) writeJSON(folder, name string, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		s.tb.Fatal(err)
	}
	s.write(folder, name, data)
}

func (s *site) write(folder, name string, data []byte) {
	if err := os.WriteFile(filepath.Join(folder, name), data, 0o600); err != nil {
		s.tb.Fatal(err)
	}
}

// freeAddress returns an address that no other test uses. The kernel could give a port of its own choice to another server.
func freeAddress(tb testing.TB) string {
	port, err := spawn.FreePorts(1)
	if err != nil {
		tb.Fatal(err)
	}
	return fmt.Sprint("127.0.0.1:", port)
}

// nodeCommand changes the node: declare SCOPE..., join MEMBER, work MEMBER SET COUNT, leave MEMBER, retire
// SCOPE..., ready [REASON WHY NOT], cut, restart.
func nodeCommand(ts *testscript.TestScript, _ bool, args []string) {
	s := ts.Value(siteKey{}).(*site)
	switch args[0] {
	case "declare":
		s.node.Declare(args[1:]...)
	case "retire":
		s.node.Retire(args[1:]...)
	case "join":
		s.sessions[args[1]] = s.node.Join(args[1])
	case "work":
		count, _ := strconv.Atoi(args[3])
		record := &logpb.Selector{Kind: core.KindShard, Labels: shardset.JoinSelector(args[2], count).GetLabels()}
		s.node.Apply(&logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: s.sessions[args[1]], Selector: record}}})
	case "leave":
		s.node.Leave(s.sessions[args[1]])
	case "ready":
		s.node.SetReady(strings.Join(args[1:], " "))
	case "cut":
		s.cut()
	case "restart":
		s.start()
	default:
		ts.Fatalf("node %s: unknown", args[0])
	}
}

// awaitCommand waits until a file matches a pattern.
func awaitCommand(ts *testscript.TestScript, _ bool, args []string) {
	pattern := regexp.MustCompile("(?m)" + args[1])
	ts.Check(poll.For(poll.Limit, func() error {
		text, _ := os.ReadFile(ts.MkAbs(args[0])) // it may not be there yet
		if !pattern.Match(text) {
			return fmt.Errorf("%s does not match %s:\n%s", args[0], args[1], text)
		}
		return nil
	}))
}

// codeCommand runs a command and wants exactly this exit code.
func codeCommand(ts *testscript.TestScript, _ bool, args []string) {
	err := ts.Exec(args[1], args[2:]...)
	code := "0"
	if err != nil {
		code = strings.TrimPrefix(err.Error(), "exit status ")
	}
	if code != args[0] {
		ts.Fatalf("exit code %s, want %s", code, args[0])
	}
}
