//go:build setup

package redis

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// The access list in docs/operate/stores.md is enough for every call.
func TestDocumentedAccessListIsEnough(t *testing.T) {
	page, err := os.ReadFile("../../../docs/operate/stores.md")
	if err != nil {
		t.Fatal(err)
	}
	line := regexp.MustCompile(`(?m)^ACL SETUSER .*$`).FindString(string(page))
	var words []any
	for _, word := range strings.Fields(strings.ReplaceAll(line, "/leadership/demo/", "/leadership/test/")) {
		words = append(words, word)
	}
	server := startServer(t)
	operator := admin(t, server.Address())
	if command(t, operator, words...) != "OK" {
		t.Fatal(line)
	}
	o := testOptions(server.Address())
	o.Username, o.Password, o.DB = "leadership", "password", 3
	s := openStore(t, o)
	identity := identityOf(t, s)
	at := positionOf(mustDo(t, s, triple(store.Position{}, identity)))
	var records []*core.Record
	for seq := range uint64(3) {
		records = append(records, &core.Record{Seq: seq + 1})
	}
	for _, c := range []*store.Call{
		{Confirm: &store.Confirm{Term: at.Term, Beat: true}},
		{Fetch: &store.Fetch{After: at.Last}},
		{Publish: &store.Publish{Term: at.Term, Records: records}},
		{Publish: &store.Publish{Term: at.Term, After: uint64(len(records)), Records: []*core.Record{{Seq: uint64(len(records)) + 1}}}},
		{Checkpoint: &store.Checkpoint{Term: at.Term, TrimTo: at.Last, Snapshot: &logpb.StoredSnapshot{Index: at.Last, Term: at.Term, Data: []byte("abc")}}},
		{Fetch: &store.Fetch{}},
		{Attest: &store.Attest{Identity: identity, Node: 1}},
		{Close: &store.Close{Reason: "a test"}},
		{Replace: &store.Replace{Guard: at, Lead: triple(at, identity).Append.Lead, Published: 2, Snapshot: &logpb.StoredSnapshot{}}},
		{Trail: &store.Trail{Limit: 10}},
	} {
		mustDo(t, s, c)
	}

	command(t, operator, "ACL", "SETUSER", "leadership", "-pubsub")
	mustRefuse(t, o, "whether a Sentinel watches it cannot be verified: allow PUBSUB NUMSUB")
	command(t, operator, "ACL", "SETUSER", "leadership", "+pubsub|numsub", "-zadd")
	r := do(s, triple(store.Position{Term: at.Term + 1, Last: at.Last + 3}, identity))
	if r.Status != store.Failed || !strings.Contains(r.Text, "see the ACL in docs/operate/stores.md") {
		t.Errorf("status %d %s", r.Status, r.Text)
	}
}

func TestClosedStoreFails(t *testing.T) {
	s := openStore(t, testOptions(startServer(t).Address()))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if r := do(s, &store.Call{ID: 3, Confirm: &store.Confirm{}}); r.Status != store.Failed || r.ID != 3 || !strings.Contains(r.Text, "closed") {
		t.Errorf("after Close: %+v", r)
	}
}
