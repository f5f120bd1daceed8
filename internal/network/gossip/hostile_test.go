package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/loopbacktest"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/wire/nodepb"
)

// journal is a log that a test reads.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *journal) Write(line []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(line)
}

func (j *journal) says(text string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Contains(j.text.String(), text)
}

func (j *journal) logger() *slog.Logger { return slog.New(slog.NewTextHandler(j, nil)) }

const demoLabel = labelPrefix + "demo"

// stranger is a process with memberlist and whatever keys, label and metadata it likes.
type stranger struct {
	memberlist.Delegate
	meta []byte
}

func (s *stranger) NodeMeta(int) []byte                    { return s.meta }
func (s *stranger) NotifyMsg([]byte)                       {}
func (s *stranger) GetBroadcasts(int, int) [][]byte        { return nil }
func (s *stranger) LocalState(bool) []byte                 { return []byte("no state at all") }
func (s *stranger) MergeRemoteState(buf []byte, join bool) {}

func (m *mesh) stranger(name, label string, key, meta []byte) *memberlist.Memberlist {
	m.t.Helper()
	c := memberlist.DefaultLocalConfig()
	c.Name, c.Label, c.BindAddr, c.BindPort, c.SecretKey = name, label, "127.0.0.1", 0, key
	c.Delegate, c.LogOutput = &stranger{meta: meta}, io.Discard
	list, err := memberlist.Create(c)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		if err := list.Shutdown(); err != nil {
			m.t.Error(err)
		}
	})
	return list
}

func (m *mesh) key() []byte {
	keys := must[[][]byte](m.t)(ReadKeys(m.keyFile))
	return keys[0]
}

func encoded(t testing.TB, p *nodepb.Profile) []byte {
	t.Helper()
	return must[[]byte](t)(proto.Marshal(p))
}

// Whoever has another key, is of another cluster or says nonsense of himself becomes no
// member, is told of in the log, and does no harm.
func TestStrangersAreRefused(t *testing.T) {
	m := newMesh(t)
	good, other := encoded(t, profileOf(1)), encoded(t, &nodepb.Profile{ClusterId: "other", Role: "node", Life: 1})
	for name, tc := range map[string]struct {
		member, label string
		key, meta     []byte
		reason        string
	}{
		"wrong key":         {"x", demoLabel, bytes.Repeat([]byte{7}, 32), good, "no installed keys could decrypt"},
		"no key":            {"x", demoLabel, nil, good, "remote state is not encrypted"},
		"another label":     {"x", "omnirelay/other", m.key(), other, "unacceptable label"},
		"another cluster":   {"x", demoLabel, m.key(), other, "is a member of cluster"},
		"bad profile":       {"x", demoLabel, m.key(), []byte{1, 2, 3}, "ignoring alive message"},
		"no profile":        {"x", demoLabel, m.key(), nil, "ignoring alive message"},
		"name":              {"x y", demoLabel, m.key(), good, "ignoring alive message"},
		"name beyond bound": {strings.Repeat("x", core.MaxMemberID+1), demoLabel, m.key(), good, "ignoring alive message"},
	} {
		t.Run(name, func(t *testing.T) {
			m := &mesh{t: t, keyFile: m.keyFile}
			log := &journal{}
			o := m.options("a")
			o.Logger = log.logger()
			a := m.start(o)
			b := m.start(m.options("b", a.Address()))
			a.sees("b", core.HealthAlive)
			b.sees("a", core.HealthAlive)
			s := m.stranger(tc.member, tc.label, tc.key, tc.meta)
			_, _ = s.Join([]string{a.Address()}) // whether it thinks so does not matter
			poll.Within(t, within, "the log says: "+tc.reason, func() bool { return log.says(tc.reason) })
			no := a.Stats().Refused
			counted := map[string]uint64{"no installed keys could decrypt": no.Key, "remote state is not encrypted": no.Key,
				"unacceptable label": no.Label, "is a member of cluster": no.Cluster, "ignoring alive message": no.Metadata}
			if counted[tc.reason] == 0 {
				t.Errorf("the refusal was not counted: %+v", no)
			}
			// And the others go on, as members that nothing was told of but that.
			if len(a.Peers()) != 2 || a.status(tc.member) != core.HealthUnknown || len(b.Peers()) != 2 {
				t.Errorf("a knows %+v, b %+v", a.Peers(), b.Peers())
			}
			a.sees("b", core.HealthAlive)
			if told := a.told(tc.member); len(told) != 0 {
				t.Errorf("told %+v", told)
			}
		})
	}
}

// One of a version that the mesh does not work with is a member, and shown as such.
func TestUnsupportedVersionIsShown(t *testing.T) {
	m := newMesh(t)
	o := m.options("a")
	o.MinMeshVersion = "1.0"
	a := m.start(o)
	for id, version := range map[string]string{"old": "0.9.9", "odd": "nightly"} {
		o := m.options(id, a.Address())
		o.MeshVersion = version
		m.start(o)
		a.sees(id, core.HealthAlive)
		poll.Within(t, within, "a is told", func() bool { return len(a.told(id)) > 0 })
		if news := a.told(id)[0]; !news.Unsupported || news.Health != core.HealthAlive {
			t.Errorf("%+v", news)
		}
	}
}

// sealed encrypts a message with a real key, as only a member can, in either of the ways
// memberlist knows.
func sealed(t testing.TB, key []byte, version byte, plain, data []byte) []byte {
	t.Helper()
	gcm := must[cipher.AEAD](t)(cipher.NewGCM(must[cipher.Block](t)(aes.NewCipher(key))))
	nonce := make([]byte, gcm.NonceSize())
	_, _ = rand.Read(nonce)
	return gcm.Seal(append([]byte{version}, nonce...), nonce, plain, data)
}

func labelled(label string, body []byte) []byte {
	return append(append([]byte{labelMark, byte(len(label))}, label...), body...)
}

// streamed is an encrypted message as it travels on a stream. claimed: the length that it claims to
// have; 0: its own.
func streamed(t testing.TB, key []byte, version byte, plain []byte, claimed int) []byte {
	t.Helper()
	header := binary.BigEndian.AppendUint32([]byte{encryptedMark}, uint32(gcmOverhead+len(plain)))
	body := sealed(t, key, version, plain, append(slices.Clone(header), demoLabel...))
	if claimed > 0 {
		binary.BigEndian.PutUint32(header[1:], uint32(claimed))
	}
	return append(header, body...)
}

// What a member with a key can send, or answer, to make memberlist panic does not reach it.
func TestMessagesThatWouldPanicAreRefused(t *testing.T) {
	m := newMesh(t)
	a := m.start(m.options("a"))
	key := m.key()
	udp := must[net.Conn](t)(net.Dial("udp", a.Address()))
	defer func() { _ = udp.Close() }()
	packets := [][]byte{
		{}, {labelMark}, {labelMark, 200}, labelled(demoLabel, nil), labelled("", []byte{1}),
		labelled(demoLabel, sealed(t, key, 0, nil, []byte(demoLabel))),                           // nothing where padding should be
		labelled(demoLabel, sealed(t, key, 0, bytes.Repeat([]byte{255}, 16), []byte(demoLabel))), // padding beyond its beginning
		labelled(demoLabel, sealed(t, key, 1, nil, []byte(demoLabel))),
		labelled(demoLabel, sealed(t, key, 1, []byte{244}, []byte(demoLabel))),
		labelled(demoLabel, sealed(t, key, 1, []byte{7, 255, 0}, []byte(demoLabel))),
		labelled(demoLabel, sealed(t, key, 1, append([]byte{9}, bytes.Repeat([]byte{0xdf}, 64)...), []byte(demoLabel))),
	}
	for _, p := range packets {
		if _, err := udp.Write(p); err != nil {
			t.Fatal(err)
		}
	}
	messages := [][]byte{
		streamed(t, key, 1, nil, 0), streamed(t, key, 0, nil, 0), streamed(t, key, 0, bytes.Repeat([]byte{255}, 16), 0),
		streamed(t, key, 1, []byte{6}, maxStream+1), streamed(t, key, 1, []byte{6, 0xdf, 0xff}, 0), nil,
	}
	for _, s := range messages {
		conn := must[net.Conn](t)(net.Dial("tcp", a.Address()))
		say(t, conn, labelled(demoLabel, s))
	}
	answering := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = answering.Close() }()
	for _, s := range messages {
		joined := make(chan error)
		go func() { joined <- a.join(answering.Addr().String()) }()
		say(t, must[net.Conn](t)(answering.Accept()), s)
		if err := <-joined; err == nil {
			t.Errorf("%q is an answer", s)
		}
	}
	b := m.start(m.options("b", a.Address()))
	a.sees("b", core.HealthAlive)
	b.sees("a", core.HealthAlive)
}

// say sends all that there is to say, and waits until the other side has closed the connection.
func say(t testing.TB, conn net.Conn, data []byte) {
	t.Helper()
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write(data); err != nil {
		t.Fatal(err)
	}
	_ = conn.(*net.TCPConn).CloseWrite()
	_ = conn.SetDeadline(time.Now().Add(within))
	_, _ = io.Copy(io.Discard, conn)
}

// Connections that say nothing, from several sources, keep nobody from joining at once.
func TestSilentConnectionsMakeRoom(t *testing.T) {
	m := newMesh(t)
	a, b := m.start(m.options("a")), m.start(m.options("b"))
	for i := range 4 * maxStreams {
		stranger := loopbacktest.Dialer(byte(10 + i%8))
		conn := must[net.Conn](t)(stranger.Dial("tcp", a.Address()))
		defer func() { _ = conn.Close() }()
	}
	if err := b.join(a.Address()); err != nil {
		t.Error(err)
	}
	if no := a.Stats().Refused; no.Busy == 0 {
		t.Errorf("no displaced connection was counted: %+v", no)
	}
}

// Two processes with one member id: the first one stays, and both sides know of it.
func TestTwoProcessesUnderOneName(t *testing.T) {
	m := newMesh(t)
	a := m.start(m.options("a"))
	b := m.start(m.options("b", a.Address()))
	a.sees("b", core.HealthAlive)
	twin := m.start(m.options("b", a.Address()))
	poll.Within(t, within, "both see it", func() bool { return a.Stats().Conflicts > 0 && twin.Stats().Conflicts > 0 })
	for _, p := range a.Peers() {
		if p.ID == "b" && (p.Address != b.Address() || p.Health != core.HealthAlive) {
			t.Errorf("a knows b as %+v", p)
		}
	}
	// When the first one ends, the name is free for the other.
	b.stop()
	poll.Within(t, within, "a takes the other", func() bool {
		for _, p := range a.Peers() {
			if p.ID == "b" && p.Address == twin.Address() && p.Health == core.HealthAlive {
				return true
			}
		}
		return false
	})
}

func TestOptionsThatAreRefused(t *testing.T) {
	m := newMesh(t)
	taken := m.start(m.options("b")).Address()
	for name, change := range map[string]func(*Options){
		"no key file": func(o *Options) { o.KeyFile = filepath.Join(t.TempDir(), "none") },
		"address":     func(o *Options) { o.Listen = "nowhere" },
		"taken":       func(o *Options) { o.Listen = taken },
		"advertise":   func(o *Options) { o.Advertise = "nowhere" },
		"profile":     func(o *Options) { o.Labels = manyLabels(core.MaxLabels + 1) },
	} {
		o := m.options("a")
		change(&o)
		if g, err := New(o); err == nil {
			t.Errorf("%s: accepted", name)
			_ = g.Close()
		}
	}
}

func TestWithoutKeys(t *testing.T) {
	m := &mesh{t: t}
	c := m.start(m.options("c"))
	m.start(m.options("d", c.Address()))
	c.sees("d", core.HealthAlive)
}
