package store

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

// story makes calls on a server, as the registrar that it last saw.
type story struct {
	*testing.T
	server Memory
	client Client
	lead   *Lead
}

func begin(t *testing.T) *story {
	s := &story{T: t, server: Memory{Identity: "x"}}
	s.want(OK, "the first term", &Call{Append: s.entries(1, "")})
	return s
}

// want makes a call on server x. A refusal changes nothing.
func (s *story) want(status Status, what string, c *Call) *Reply {
	s.Helper()
	before := s.head()
	r := s.client.Do(&s.server, c)
	if r.Status != status {
		s.Fatalf("%s: status %d %s, want %d", what, r.Status, r.Text, status)
	}
	if status == Refused && !proto.Equal(s.head(), before) {
		s.Fatalf("%s: refused, and the head is\n%v, before\n%v", what, s.head(), before)
	}
	s.lead = r.Lead
	return r
}

// head leaves out the count of uploads, which begin before a call is judged.
func (s *story) head() *Head {
	h, err := decodeHead(s.server.head)
	if err != nil {
		s.Fatal(err)
	}
	h.Uploads = 0
	return h
}

// entries appends behind what was seen, in that term or a later one.
func (s *story) entries(term uint64, datas ...string) *Append {
	a := &Append{Guard: PositionOf(s.lead), Lead: &Lead{Term: term, Last: s.lead.GetLast(), Identity: "x", AppendId: fmt.Append(nil, term, s.lead.GetLast(), datas)}}
	for _, data := range datas {
		a.Lead.Last++
		a.Entries = append(a.Entries, &Entry{Index: a.Lead.Last, Term: term, Data: []byte(data)})
	}
	return a
}

// holds compares what the entries hold.
func (s *story) holds(want string) {
	s.Helper()
	var got []string
	for _, e := range s.client.Do(&s.server, &Call{Fetch: &Fetch{MaxBytes: 1 << 20}}).Entries {
		got = append(got, string(e.Data))
	}
	if strings.Join(got, "") != want {
		s.Fatalf("the log holds %q, want %q", got, want)
	}
}

func (s *story) snapshot(index uint64) *Snapshot {
	return &Snapshot{Index: index, Data: []byte("state")}
}

// An entry is written once, only where its writer believes the log to end, in the term that it
// believes to be in force.
func TestAppend(t *testing.T) {
	s := begin(t)
	first := s.entries(1, "a", "b")
	for range 3 {
		s.want(OK, "the same append again", &Call{Append: first})
	}
	for _, guard := range []Position{{}, {Term: 1}, {Term: 1, Last: 2}, {Term: 1, Last: 4}, {Term: 2, Last: 3}, {Last: 3}} {
		a := s.entries(1, "x")
		a.Guard, a.Lead.Last = guard, guard.Last+1
		s.want(Refused, fmt.Sprint("an append behind ", guard), &Call{Append: a})
	}
	late := s.entries(1, "late")
	s.want(OK, "a take-over", &Call{Append: s.entries(2, "c")})
	s.want(Refused, "an append of the former registrar", &Call{Append: late})
	s.want(Refused, "a former append made again", &Call{Append: first})
	s.holds("abc")
}

func TestBeats(t *testing.T) {
	s := begin(t)
	for _, term := range []uint64{1, 0, 2, 1} {
		s.want(OK, "a beat", &Call{Confirm: &Confirm{Term: term, Beat: true}})
	}
	s.want(OK, "a look", &Call{Confirm: &Confirm{Term: 1}})
	s.want(OK, "an append", &Call{Append: s.entries(1, "a")})
	if s.lead.Beat != 2 {
		t.Errorf("after two beats of the term, the count is %d", s.lead.Beat)
	}
}

// Records are published once and in order, by the registrar, of entries that are there.
func TestPublish(t *testing.T) {
	s := begin(t)
	records := func(revision uint64, seqs ...uint64) (all []*core.Record) {
		for _, seq := range seqs {
			all = append(all, &core.Record{Seq: seq, Revision: revision})
		}
		return all
	}
	for i, c := range []struct {
		want Status
		Publish
	}{
		{OK, Publish{Term: 1, After: 0, Records: records(1, 1, 2)}},
		{Refused, Publish{Term: 1, After: 0, Records: records(1, 1, 2)}},
		{Refused, Publish{Term: 1, After: 3, Records: records(1, 4)}},
		{Refused, Publish{Term: 2, After: 2, Records: records(1, 3)}},
		{Refused, Publish{Term: 1, After: 2, Records: records(2, 3)}},
		{OK, Publish{Term: 1, After: 2, Records: records(1, 3)}},
		{OK, Publish{Term: 1, After: 3, Records: records(1, 5000)}}, // after a move from a store that kept the newest
	} {
		s.want(c.want, fmt.Sprint("publication ", i), &Call{Publish: &c.Publish})
	}
	r := s.want(OK, "reading them", &Call{Trail: &Trail{After: 1, Limit: 10}})
	if len(r.Records) != 3 || r.Records[2].Seq != 5000 || r.Published != 5000 {
		t.Errorf("behind record 1 there are %v, up to %d", r.Records, r.Published)
	}
}

// The snapshot is only replaced by a newer one of what is there, by the registrar.
func TestCheckpoint(t *testing.T) {
	s := begin(t)
	s.want(OK, "entries", &Call{Append: s.entries(1, "a", "b", "c")})
	for i, c := range []struct {
		want        Status
		term, index uint64
	}{{Refused, 1, 5}, {Refused, 2, 3}, {OK, 1, 3}, {Refused, 1, 3}, {Refused, 1, 2}} {
		s.want(c.want, fmt.Sprint("checkpoint ", i), &Call{Checkpoint: &Checkpoint{Term: c.term, Snapshot: s.snapshot(c.index), TrimTo: 2}})
	}
	s.holds("c")
}

// A log is adopted on another server only when the latest attestation of each voter is of that
// server, and of the round of the adoption.
func TestAttestAndAdopt(t *testing.T) {
	s := begin(t)
	moved := &Lead{Term: 2, Last: 1, Identity: "y", Generation: 1}
	s.want(OK, "a move to a server of which it is not known who it is", &Call{Replace: &Replace{Guard: Position{1, 1}, Lead: moved, Snapshot: s.snapshot(1)}})
	adopt := func(voters ...core.NodeID) *Call {
		a := s.entries(3, "")
		a.Adopt, a.Voters, a.Lead.Round = true, voters, 7
		return &Call{Append: a}
	}
	s.want(Refused, "an append on another server", &Call{Append: s.entries(3, "")})
	s.want(Refused, "an adoption without voters", adopt())
	s.want(Refused, "an attestation of a server that this one is not", &Call{Attest: &Attest{Identity: "y", Node: 1, Round: 7}})
	for _, said := range []struct {
		node  core.NodeID
		round uint64
	}{{1, 7}, {3, 7}, {3, 7}, {2, 8}, {2, 6}, {1, 1 << 40}, {2, 7}} {
		s.want(Refused, "an adoption that not all attested in its round", adopt(1, 2, 3))
		s.want(OK, "an attestation", &Call{Attest: &Attest{Identity: "x", Node: said.node, Round: said.round}})
	}
	s.want(Refused, "an adoption after one attested in a later round", adopt(1, 2, 3))
	s.want(OK, "an attestation", &Call{Attest: &Attest{Identity: "x", Node: 1, Round: 7}})
	s.want(OK, "an adoption", adopt(1, 2, 3))
	s.want(OK, "an append as ever", &Call{Append: s.entries(3, "a")})
	if got := s.want(OK, "a look", &Call{Fetch: &Fetch{}}).Attested; !maps.Equal(got, map[core.NodeID]uint64{1: 7, 2: 7, 3: 7}) {
		t.Errorf("attested (node: round): %v", got)
	}
	s.want(OK, "a replacement", &Call{Replace: &Replace{Guard: PositionOf(s.lead), Lead: s.lead, Snapshot: s.snapshot(s.lead.Last)}})
	if got := s.want(OK, "a look", &Call{Fetch: &Fetch{}}).Attested; len(got) > 0 {
		t.Errorf("attested of the log before the replacement: %v", got)
	}
}

// A closed log takes no append until it is opened.
func TestClose(t *testing.T) {
	s := &story{T: t, server: Memory{Identity: "x"}}
	s.want(Refused, "closing what is not there", &Call{Close: &Close{Reason: "none yet"}})
	s = begin(t)
	for i, c := range []struct {
		want Status
		Close
	}{
		{Refused, Close{Guard: &Position{1, 2}, Reason: "at another place"}},
		{Refused, Close{Guard: &Position{2, 0}, Reason: "in another term"}},
		{Refused, Close{Guard: &Position{1, 1}, Identity: "y", Reason: "on another server"}},
		{OK, Close{Guard: &Position{1, 0}, Identity: "x", Reason: "a server lost something"}},
		{OK, Close{}},
		{OK, Close{Guard: &Position{1, 1}, Reason: "a server lost something"}},
		{Refused, Close{Reason: "closed already"}},
	} {
		s.want(c.want, fmt.Sprint("close ", i), &Call{Close: &c.Close})
	}
	for _, term := range []uint64{1, 2} {
		s.want(Refused, "an append to a closed log", &Call{Append: s.entries(term, "x")})
	}
	s.want(OK, "opening", &Call{Close: &Close{}})
	s.want(OK, "an append", &Call{Append: s.entries(1, "a")})
}

// A whole log is replaced where the operator believes it to stand, with the audit records above.
func TestReplace(t *testing.T) {
	s := begin(t)
	s.want(OK, "records", &Call{Publish: &Publish{Term: 1, Records: []*core.Record{{Seq: 1}, {Seq: 2}, {Seq: 3}}}})
	r := &Replace{Guard: Position{1, 2}, Lead: &Lead{Term: 6, Last: 100, Identity: "x"}, Snapshot: s.snapshot(100), Published: 2}
	s.want(Refused, "a replacement at another place", &Call{Replace: r})
	r.Guard = Position{1, 1}
	s.want(OK, "a replacement", &Call{Replace: r})
	s.want(Refused, "a second one", &Call{Replace: r})
	log := s.want(OK, "reading it", &Call{Fetch: &Fetch{}})
	trail := s.want(OK, "reading the records", &Call{Trail: &Trail{Limit: 10}}).Records
	if !proto.Equal(log.Snapshot, r.Snapshot) || len(log.Entries) > 0 || log.First != 101 || log.Published != 2 || len(trail) != 2 || trail[1].Seq != 2 {
		t.Errorf("after the replacement: %+v, records %v", log, trail)
	}
	s.want(OK, "a take-over", &Call{Append: s.entries(7, "a")})
}
