package conform_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/conform"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// httpMember polls over HTTP and has no safety margin. It follows every rule, except for the one bug that it is given.
type httpMember struct {
	system
	bug, scope string
	key        string // of its job, if it has one
	ttl        time.Duration
	nodes      []client.ClusterNode
	node       int
	files      transport.Files
	tls        *tls.Config
	http       *http.Client

	session                   uint64
	ended                     bool
	number, cursor, position  uint64
	until                     time.Time // the end of the lease; zero before the first acknowledgement
	granted, resigned         uint64    // fences
	working, first            uint64    // the fences of the running work, and of the first
	asked                     bool
	ticks, lastTick, lastLook time.Time // for the bugs that do not read the clock
}

// system is what differs between a process and a member in virtual time.
type system struct {
	mu     sync.Locker // guards the member's state
	getenv func(string) string
	say    func(words ...any)
	exit   func(code int)
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
}

type object = map[string]any

// reply holds the fields of all responses.
type reply struct {
	Session, Revision uint64
	Completed         bool
	Lease             string
	View              struct {
		Revision, After, Position uint64
		Grants                    []struct {
			Token    struct{ FenceToken uint64 }
			HandOver *struct{}
		}
	}
}

func runHTTPMember(bug string) {
	switch bug {
	case "exits":
		fmt.Fprintln(os.Stderr, "out of luck")
		os.Exit(3)
	case "logs to stdout":
		fmt.Println("hello")
	case "hangs":
		time.Sleep(time.Hour)
	}
	m := newHTTPMember(bug, system{getenv: os.Getenv, mu: new(sync.Mutex), exit: os.Exit, say: func(words ...any) { fmt.Println(words...) }})
	go m.work()
	go m.tick()
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		m.obey(lines.Text())
	}
}

func newHTTPMember(bug string, s system) *httpMember {
	file := must(client.FindCluster(s.getenv(client.ClusterVariable)))
	m := &httpMember{system: s, bug: bug, scope: s.getenv(conform.ScopeVariable), key: s.getenv(conform.KeyVariable),
		ttl: givenTTL(s.getenv), nodes: file.Nodes, files: file.Member(), ended: true, ticks: time.Now()}
	m.reconnect()
	return m
}

func (m *httpMember) work() {
	if m.key != "" {
		m.runJob()
	} else {
		m.campaign()
	}
}

// obey handles a line from the suite.
func (m *httpMember) obey(line string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if line == "finish" {
		m.finish()
	} else {
		m.say(m.answer())
	}
}

// reconnect reads the certificates for the next connection.
func (m *httpMember) reconnect() {
	pair, pairErr := tls.LoadX509KeyPair(m.files.Cert, m.files.Key)
	roots, rootsErr := transport.ReadRoots(m.files.CA)
	if m.tls != nil {
		m.http.CloseIdleConnections()
		if m.bug == "reads its CA once" {
			roots = m.tls.RootCAs
		}
	}
	if m.tls == nil || m.bug == "needs whole files" || pairErr == nil && rootsErr == nil && m.bug != "reads its files once" {
		m.tls = &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, CurvePreferences: []tls.CurveID{tls.X25519}}
	}
	m.http = &http.Client{Timeout: m.ttl / 4, Transport: &http.Transport{TLSClientConfig: m.tls, DialContext: m.dial}}
}

// tick drives the bugs that depend on a timer.
func (m *httpMember) tick() {
	step := m.ttl / 20
	for n := 1; ; n++ {
		time.Sleep(step)
		m.mu.Lock()
		m.ticks = m.ticks.Add(step)
		m.lastLook, m.lastTick = m.lastTick, time.Now() // the timer's effect lags, as it does behind other events of a loop
		if m.bug == "stalls" && n%8 == 0 {
			time.Sleep(550 * time.Millisecond)
		}
		m.mu.Unlock()
	}
}

func (m *httpMember) now() time.Time {
	if m.bug == "counts ticks" {
		return m.ticks
	}
	return time.Now()
}

// leased reports whether the lease is valid, and makes an expiry final.
func (m *httpMember) leased() bool {
	now := m.now()
	if m.bug == "trusts a timer" {
		now = m.lastLook
	}
	expired := !m.until.IsZero() && !now.Before(m.until)
	m.ended = m.ended || expired && m.bug != "revives its lease"
	return !m.ended && !expired && !m.until.IsZero()
}

func (m *httpMember) answer() string {
	fence := m.working
	if !m.leased() || fence == 0 || fence != m.granted || m.asked {
		return "no"
	}
	switch m.bug {
	case "keeps its first fence":
		fence = m.first
	case "truncates fences":
		fence = uint64(uint32(fence))
	}
	return fmt.Sprint("yes ", m.scope, " ", fence)
}

func (m *httpMember) finish() { m.resigned, m.working = m.working, 0 }

func (m *httpMember) post(path string, body object) (answer reply, status int) {
	status = m.send("/control/sessions"+path, body, &answer)
	return answer, status
}

// send sends one request without the lock, and moves to the next node after a failure.
func (m *httpMember) send(path string, body object, answer any) (status int) {
	m.mu.Unlock()
	defer m.mu.Lock()
	response, err := m.http.Post(m.nodes[m.node].HTTP+path, "application/json", bytes.NewReader(must(json.Marshal(body))))
	if err == nil {
		defer response.Body.Close()
		if json.NewDecoder(response.Body).Decode(answer) == nil {
			status = response.StatusCode
		}
	}
	if status == http.StatusUnauthorized && m.bug == "exits when rejected" {
		m.exit(1)
	}
	if status != http.StatusOK {
		time.Sleep(m.ttl / 50)
		m.reconnect()
		if m.bug != "keeps to one node" {
			m.node = (m.node + 1) % len(m.nodes)
		}
	}
	return status
}

func (m *httpMember) campaign() {
	interval := m.ttl / 5
	if m.bug == "renews rarely" {
		interval = m.ttl * 3 / 5
	}
	for {
		began, renewed := time.Now(), true
		m.mu.Lock()
		if m.leased(); m.ended && m.working == 0 {
			m.open()
		}
		if !m.ended {
			renewed = m.renew()
			m.resign()
		}
		m.mu.Unlock()
		if renewed {
			time.Sleep(time.Until(began.Add(interval)))
		}
	}
}

func (m *httpMember) open() {
	request := object{"requestId": rand.Text(), "memberId": "member-1", "ttl": fmt.Sprintf("%.3fs", m.ttl.Seconds()),
		"replaces": m.session, "stands": []object{{"selector": object{"id": m.scope}}}}
	if m.bug == "omits replaces" {
		delete(request, "replaces")
	}
	for {
		if opened, status := m.post("", request); status == http.StatusOK {
			m.adopt(opened)
			return
		}
		if m.bug == "changes request ids" {
			request["requestId"] = rand.Text()
		}
	}
}

func (m *httpMember) adopt(opened reply) {
	m.session, m.cursor, m.ended = opened.Session, opened.Revision, false
	m.number, m.position, m.granted, m.asked, m.until = 0, 0, 0, false, time.Time{}
}

func (m *httpMember) renew() (acknowledged bool) {
	m.number++
	sent := m.now()
	answer, status := m.post(fmt.Sprint("/", m.session, "/keepalive"),
		object{"number": m.number, "cursor": m.cursor, "viewPosition": m.position})
	m.ended = m.ended || status == http.StatusGone && m.bug != "ignores session-ended"
	if m.leased(); m.ended || status != http.StatusOK {
		if m.bug == "retries keepalives" {
			m.number--
		}
		return false
	}
	lease := must(time.ParseDuration(answer.Lease))
	switch m.bug {
	case "counts from arrival":
		sent = m.now()
	case "uses the TTL":
		lease = m.ttl
	}
	m.until = sent.Add(lease)
	m.apply(answer)
	return true
}

func (m *httpMember) apply(answer reply) {
	view := answer.View
	if view.Revision < m.cursor && m.bug != "applies old views" || view.After > m.position && m.bug != "ignores gaps" {
		return
	}
	m.cursor, m.position = max(m.cursor, view.Revision), view.Position
	if view.After == 0 && m.bug != "keeps a taken scope" {
		m.granted = 0
	}
	for _, g := range view.Grants {
		m.granted, m.asked = g.Token.FenceToken, g.HandOver != nil && m.bug != "ignores handovers"
	}
	if m.bug == "forgets resignations" && !m.asked {
		m.resigned = 0
	}
	if m.key == "" && m.working == 0 && m.granted > m.resigned && !m.asked && m.leased() {
		m.working = m.granted
		if m.first == 0 {
			m.first = m.granted
		}
		m.say("start", m.working)
	}
}

// resign releases a scope whose work has returned, or was never started because of a handover.
func (m *httpMember) resign() {
	if m.asked && (m.working == 0 || m.bug == "resigns early") {
		m.resigned = m.granted
	}
	if m.granted != 0 && m.granted == m.resigned {
		m.post(fmt.Sprint("/", m.session, "/resign"), object{"givenUp": []object{{"scope": m.scope, "fenceToken": m.granted}}})
	}
}
