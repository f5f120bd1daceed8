package gossip

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// A member can be a process of its own: this test binary, told so by its environment.

const childVariable = "GOSSIP_TEST_CHILD"

// role is what a child is told to be.
type role struct {
	Name, KeyFile string
	Seeds, Watch  []string
	Period        time.Duration
	Misses        int
	Nice          int // how little of a processor it is given
	// Hog: be no member, but keep a processor busy.
	Hog bool
}

// event is what a child tells: at what time it saw what of whom.
type event struct {
	At     time.Time
	ID     string
	Health core.Health
}

// playRole is the main function of a child. It ends when its input does.
func playRole(text string) int {
	var r role
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	ended := make(chan struct{})
	go func() { _, _ = io.Copy(io.Discard, os.Stdin); close(ended) }()
	if r.Hog {
		hog(ended)
		return 0
	}
	var mu sync.Mutex
	out := json.NewEncoder(os.Stdout)
	begun := time.Now()
	o := options(r.Name, r.KeyFile, r.Seeds...)
	if r.Period > 0 {
		o.WatchPeriod, o.WatchMisses = r.Period, r.Misses
	}
	o.Watch = func() []string { return r.Watch }
	o.Deliver = func(n core.GossipNews) bool {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(event{At: time.Now(), ID: n.MemberID, Health: n.Health})
		return true
	}
	g, err := New(o)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	mu.Lock()
	_ = out.Encode(event{At: begun, ID: g.Address()})
	mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); g.Run(ctx) }()
	<-ended
	_ = g.Leave(time.Second)
	cancel()
	_ = g.Close()
	<-done
	return 0
}

// hog keeps one processor busy.
func hog(ended chan struct{}) {
	for n := 0; ; n++ {
		if n%1_000_000 == 0 {
			select {
			case <-ended:
				return
			default:
			}
		}
	}
}

// child is a process and what it has told so far.
type child struct {
	process *spawn.Process
	stdin   io.Closer
	address string
	begun   time.Time

	mu     sync.Mutex
	events []event
}

func startChild(t testing.TB, r role) *child {
	t.Helper()
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	if r.Nice != 0 {
		cmd = exec.Command("nice", "-n", strconv.Itoa(r.Nice), os.Args[0])
	}
	cmd.Env = append(os.Environ(), childVariable+"="+string(text))
	cmd.Stderr = os.Stderr
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, its, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout = its
	process, err := spawn.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	_ = its.Close() // the child has its own
	c := &child{process: process, stdin: stdin}
	t.Cleanup(c.stop)
	if r.Hog {
		return c
	}
	lines := bufio.NewScanner(stdout)
	var first event
	if !lines.Scan() || json.Unmarshal(lines.Bytes(), &first) != nil {
		t.Fatalf("the child said nothing: %v", lines.Err())
	}
	c.address, c.begun = first.ID, first.At
	go func() {
		for lines.Scan() {
			var e event
			if json.NewDecoder(strings.NewReader(lines.Text())).Decode(&e) == nil {
				c.mu.Lock()
				c.events = append(c.events, e)
				c.mu.Unlock()
			}
		}
	}()
	return c
}

// stop lets the child say farewell and waits for its end.
func (c *child) stop() {
	_ = c.stdin.Close()
	<-c.process.Done()
}

// kill ends it at once.
func (c *child) kill() time.Time {
	at := time.Now()
	c.process.Signal(os.Kill)
	return at
}

// when is when the child first told a health of a member, since a time.
func (c *child) when(id string, h core.Health, since time.Time) (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.events {
		if e.ID == id && e.Health == h && !e.At.Before(since) {
			return e.At, true
		}
	}
	return time.Time{}, false
}

// latest is the health that the child last told of a member.
func (c *child) latest(id string) core.Health {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range slices.Backward(c.events) {
		if e.ID == id {
			return e.Health
		}
	}
	return core.HealthUnknown
}

// count is how often the child told a health of anybody, from since on.
func (c *child) count(h core.Health, since time.Time) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.events {
		if e.Health == h && !e.At.Before(since) {
			n++
		}
	}
	return n
}

// victims are watched as soon as they are there.
var victims = []string{"victim0", "victim1", "victim2", "victim3", "victim4", "victim5"}

// processes starts members in processes of their own, joined to each other.
func processes(t testing.TB, m *mesh, n int, r role) (all []*child, names []string) {
	t.Helper()
	for i := range n {
		names = append(names, fmt.Sprint("p", i))
	}
	r.KeyFile = m.keyFile
	for i := range n {
		r.Name, r.Watch = names[i], slices.Concat(names, victims)
		if i > 0 {
			r.Seeds = []string{all[0].address}
		}
		all = append(all, startChild(t, r))
	}
	for i, c := range all {
		for _, id := range names {
			poll.Within(t, within, fmt.Sprintf("p%d knows %s", i, id), func() bool {
				_, ok := c.when(id, core.HealthAlive, time.Time{})
				return ok
			})
		}
	}
	return all, names
}

// Five processes: one that joins is known to all others long before they compare all that
// they know, every 15 s; one that leaves has left everywhere; one that is killed is suspect soon.
func TestProcessesJoinLeaveAndDie(t *testing.T) {
	m := newMesh(t)
	all, names := processes(t, m, 4, role{Period: 100 * time.Millisecond, Misses: 3})
	joiner := startChild(t, role{Name: "joiner", KeyFile: m.keyFile, Seeds: []string{all[1].address}, Watch: names, Period: 100 * time.Millisecond, Misses: 3})
	for i, c := range all {
		poll.Within(t, within, "the joiner is known", func() bool { _, ok := c.when("joiner", core.HealthAlive, time.Time{}); return ok })
		at, _ := c.when("joiner", core.HealthAlive, time.Time{})
		if took := at.Sub(joiner.begun); took > 10*time.Second {
			t.Errorf("p%d knew of it after %v", i, took)
		}
	}
	// The others can hear of the joiner before it has read its seed's answer, and it says farewell only to those that it knows.
	for _, id := range names {
		poll.Within(t, within, "the joiner knows "+id, func() bool { _, ok := joiner.when(id, core.HealthAlive, time.Time{}); return ok })
	}
	joiner.stop()
	for _, c := range all {
		poll.Within(t, within, "the joiner has left", func() bool { _, ok := c.when("joiner", core.HealthLeft, time.Time{}); return ok })
	}
	all[3].kill() // on a busy machine it may be suspect already
	for _, c := range all[:3] {
		poll.Within(t, within, "p3 is suspect or dead", func() bool { h := c.latest("p3"); return h == core.HealthSuspect || h == core.HealthDead })
		// memberlist handles the newest packet first, so the joiner may have been dead until its farewell was read.
		if h := c.latest("joiner"); h != core.HealthLeft {
			t.Errorf("the joiner is %v after its farewell", h)
		}
	}
}
