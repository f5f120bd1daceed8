//go:build setup

package kubernetes_test

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/internal/testkit/faultproxy"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The electors know one name with two addresses, and use the registrar. Its host vanishes, while the name keeps that address.
// As controls, two electors each lack one of the page's settings.
func TestThePagesElectorSurvivesAVanishedHost(t *testing.T) {
	c := harness.New(t, harness.Options{Settings: "limits: {sessionsPerMember: 64}\naccess:\n  grants:\n    - {match: \"spiffe://cluster-test/member/apps\", scopes: [lease/default/*]}\n"})
	spare := listenAsHost(t, "127.0.0.1:0")
	_, port, err := net.SplitHostPort(spare.Address())
	must(t, err)
	doomed, home, program := listenAsHost(t, "127.0.0.2:"+port), t.TempDir(), buildPagesElector(t, port)
	registrar := c.AwaitRegistrar(harness.StartWithin)
	survivor := c.Others(registrar)[0]
	doomed.SetTarget(registrar.HTTP)
	spare.SetTarget(survivor.HTTP)
	api := writeDevCredentials(t, c, home)
	api.url = survivor.URL

	spare.vanish(t)
	electors, fences := map[string]*harness.UserProgram{}, map[string]string{} // by Lease
	for _, lease := range []string{"first", "manager", "http2", "default-dialer"} {
		electors[lease] = harness.StartOfUser(t, home, "sh", "-c", `cd "$0" && exec "$@"`, home, program, lease)
	}
	for lease, e := range electors {
		e.Awaits(" leads")
		fences[lease] = awaitRenewal(t, api, lease, e)
	}
	spare.appear(t)
	doomed.vanish(t)
	registrar.Pause()

	for _, control := range []string{"http2", "default-dialer"} {
		electors[control].Awaits("leader election lost")
	}
	for _, lease := range []string{"first", "manager"} {
		if fence := awaitRenewal(t, api, lease, electors[lease]); fence != fences[lease] {
			t.Errorf("the Lease %s has the fence %s, and had %s", lease, fence, fences[lease])
		}
	}
}

// buildPagesElector builds the page's program with testdata/elector. Only the address differs from the page.
func buildPagesElector(t *testing.T, port string) (program string) {
	t.Helper()
	dir := t.TempDir()
	source := strings.NewReplacer("127.0.0.1:7411", "host-1.resolve.test:"+port, "CAFile:", `ServerName: "localhost", CAFile:`).
		Replace(harness.Printed(t, "../../docs/build/kubernetes.md", "go"))
	program, overlay := filepath.Join(dir, "elector"), filepath.Join(dir, "overlay.json")
	must(t, os.WriteFile(program+".go", []byte(source), 0o600))
	must(t, os.WriteFile(overlay, []byte(toJSON(object{"Replace": object{"testdata/elector/main.go": program + ".go"}})), 0o600))
	run(t, exec.Command("go", "build", "-ldflags=-s", "-overlay", overlay, "-o", program, "./testdata/elector"))
	return program
}

// writeDevCredentials puts a member's files where the page expects them, and returns a client with those files.
func writeDevCredentials(t *testing.T, c *harness.Cluster, home string) *apiServer {
	t.Helper()
	dir := filepath.Join(home, ".dev/tls")
	s := apiServer{ca: dir + "/ca.pem", cert: dir + "/member.pem", key: dir + "/member-key.pem"}
	pair, err := c.Authority.IssueMember("apps")
	must(t, err)
	must(t, os.MkdirAll(dir, 0o700))
	must(t, pair.Save(s.cert, s.key))
	must(t, os.WriteFile(s.ca, c.Authority.CertPEM(), 0o600))
	return s.connect(t)
}

// awaitRenewal waits for a renewal that begins after the call, and returns its fence.
func awaitRenewal(t *testing.T, api *apiServer, lease string, holder *harness.UserProgram) (fence string) {
	t.Helper()
	began := time.Now()
	harness.Await(t, 5*time.Second, "a renewal of "+lease, func() error {
		if holder.Ended() {
			t.Fatalf("the holder of %s has exited: %s", lease, holder.Awaits("leader"))
		}
		a, err := api.try(t, request{method: http.MethodGet, path: leasesIn("default") + "/" + lease})
		renewed, _ := time.Parse(time.RFC3339Nano, textAt(a.body, "spec", "renewTime"))
		if fence = textAt(a.body, "metadata", "annotations", "leadership/fence"); err == nil && !renewed.After(began) {
			return fmt.Errorf("the answer is %v", a)
		}
		return err
	})
	return fence
}

// host is a node's address as the electors see it.
type host struct {
	*faultproxy.Proxy
	listener *net.TCPListener
}

func listenAsHost(t *testing.T, address string) *host {
	t.Helper()
	config := net.ListenConfig{}
	config.SetMultipathTCP(false) // such a socket takes no filter
	listener, err := config.Listen(t.Context(), "tcp4", address)
	must(t, err)
	h := &host{faultproxy.Serve(listener, func() (net.Conn, error) { return nil, net.ErrClosed }), listener.(*net.TCPListener)}
	t.Cleanup(h.Close)
	return h
}

// vanish silences the existing connections, and makes the kernel drop the first packet of each new one.
func (h *host) vanish(t *testing.T) {
	t.Helper()
	h.Forget()
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	h.control(t, func(fd int) error {
		return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
}

func (h *host) appear(t *testing.T) {
	t.Helper()
	h.control(t, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) })
}

func (h *host) control(t *testing.T, f func(fd int) error) {
	t.Helper()
	socket, err := h.listener.SyscallConn()
	must(t, err)
	must(t, socket.Control(func(fd uintptr) { err = f(int(fd)) }))
	must(t, err)
}
