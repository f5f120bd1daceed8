package runqueue

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

const ordinaryTTL = 4 * time.Second

// database is what the copies of a test share.
type database struct {
	*testing.T
	g     *registry.Registry
	hints []store.Cell
	now   core.Time
	ids   uint64
}

func newDatabase(t *testing.T) *database {
	d := &database{T: t, g: registry.New(0), now: core.Time(time.Hour)}
	bootstrap := d.command("bootstrap")
	bootstrap.GetBootstrap().ClusterId = core.DirectCluster
	d.apply(bootstrap)
	d.do("activate version=%d", registry.ProtocolVersion)
	return d
}

func (d *database) pass(t time.Duration) { d.now = d.now.Add(t) }

// command parses a line of [coretest.Commands].
func (d *database) command(format string, args ...any) *logpb.Command {
	line := coretest.Parse(d.T, fmt.Sprintf(format, args...))
	c := coretest.Commands[line.Verb](line)
	d.ids++
	c.RequestId, c.Base = fmt.Sprint("request-", d.ids), d.g.Revision()
	if err := registry.CompleteCommand(c); err != nil {
		d.Fatal(err)
	}
	return c
}

func (d *database) apply(commands ...*logpb.Command) []*core.Result {
	entry := coretest.MustMarshal(d.T, &logpb.Entry{WallNs: int64(d.now), Commands: commands})
	return coretest.Must(d.g.Apply(d.g.Revision()+1, 1, entry)).Results
}

func (d *database) do(format string, args ...any) *core.Result {
	d.Helper()
	result := d.apply(d.command(format, args...))[0]
	if result.Code != "" {
		d.Fatalf("%s: %v", format, result)
	}
	return result
}

func (d *database) finish(t core.Token, failure string) {
	d.do("finish %d %s %d error=%s", t.Session, t.Scope, t.Fence, failure)
}

// occupy begins a run of the key "first", by the member "holder".
func (d *database) occupy(scope string) core.Token {
	p := d.start("holder")
	return p.run(p.job(scope, "first"))
}

// process is one copy.
type process struct {
	*database
	*Queue
	open *logpb.Command
	skew time.Duration
}

func (d *database) start(member string) *process {
	open := d.command("open %s process=p ttl=%v", member, ordinaryTTL)
	return &process{database: d, Queue: New(d.ids), open: open}
}

func (p *process) at() Moment { return Moment{p.database.now, int64(p.database.now.Add(p.skew))} }

func (p *process) lock(scope string) *Request {
	stand := p.command("stand 1 scope=%s declare=1", scope)
	return &Request{Call: stand.RequestId, Open: p.open, Stand: stand, Timeout: time.Hour}
}

// job takes a key, which the options of the command begin may follow.
func (p *process) job(scope, key string) *Request {
	r := p.lock(scope)
	r.Begin = p.command("begin 1 %s 1 %s", scope, key)
	return r
}

func (p *process) enter(r *Request) *Call { return coretest.Must(p.Enter(p.at(), r, true)) }

func (p *process) fetch() {
	p.Observe(p.at().Now, p.lapsing)
	p.Fetched(p.g, p.at().WallNs, p.hints)
}

// settle fetches and appends until the queue plans nothing. It returns the number of entries.
func (p *process) settle() int {
	p.Helper()
	for entries := range 20 {
		p.fetch()
		commands, _ := p.Plan(p.g, p.at().WallNs)
		if len(commands) == 0 {
			return entries
		}
		if p.apply(commands...); len(commands) > core.MaxBatch {
			p.Errorf("an entry has %d commands", len(commands))
		}
	}
	p.Fatal("the queue keeps planning commands")
	return 0
}

func (p *process) take(r *Request) Outcome {
	p.Helper()
	c := p.enter(r)
	defer p.Leave(p.at().Now, c, true)
	if p.settle(); c.Pending() {
		p.Fatal("the take has no outcome")
	}
	return c.Outcome(p.g)
}

func (p *process) run(r *Request) core.Token {
	p.Helper()
	o := p.take(r)
	if o.Token.Fence == 0 || o.Refusal != nil {
		p.Fatalf("the take has failed: %+v", o)
	}
	return o.Token
}

// watch begins a request that waits, and publishes its ticket if it needs one.
func (p *process) watch(r *Request) *Call {
	p.pass(time.Millisecond)
	c := coretest.Must(p.Enter(p.at(), r, false))
	p.look(c)
	p.publish()
	return c
}

func (p *process) look(c *Call) Outlook {
	p.fetch()
	return p.Outlook(p.at(), c, p.g)
}

func (p *process) want(c *Call, next Step) {
	p.Helper()
	if o := p.look(c); o.Next != next {
		p.Fatalf("the next step is %s because of %+v, want %s", o.Next, o.Obstacle, next)
	}
}

// publish reports whether a write was due.
func (p *process) publish() bool {
	change := p.Publication(p.at(), true)
	if change == nil {
		return false
	}
	replaced := func(h store.Cell) bool {
		return slices.Contains(change.DropHints, h.Name) || len(change.Hints) > 0 && h.Name == change.Hints[0].Name
	}
	p.hints = append(slices.DeleteFunc(p.hints, replaced), change.Hints...)
	p.Published()
	return true
}
