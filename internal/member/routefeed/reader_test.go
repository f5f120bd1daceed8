package routefeed

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func tokens() []wire.Token {
	at := time.Unix(1_790_000_000, 7).UTC()
	return []wire.Token{
		{Scope: "billing", ScopeKind: "custom", LeaderID: "b", Term: 9, FenceToken: 1 << 52, IssuedAt: at, Labels: map[string]string{"shardId": "other"}},
		{Scope: "billing/eu", ScopeKind: "job", LeaderID: "b", Process: "b-1", Term: 1, FenceToken: 3, IssuedAt: at, Labels: map[string]string{}},
		{Scope: "shard/a/1", ScopeKind: "shard", LeaderID: "a", Address: "a:1", Term: 2, FenceToken: 2, IssuedAt: at.Add(-time.Hour), ExpiresAt: at,
			Labels: map[string]string{"shardId": "1", "namespace": "a"}},
	}
}

func encoded(t testing.TB) []byte {
	changes := []Change{{Scope: "ended", Ended: true}}
	for _, token := range tokens() {
		changes = append(changes, Change{Scope: token.Scope, Leadership: leadershipOf(&token)})
	}
	batches, err := encode(changes, core.Cursor{Revision: 1}, kindPartial, kindUpdate)
	if err != nil {
		t.Fatal(err)
	}
	return batches[0].Data
}

func collect(into *[]wire.Token) *Reader {
	return &Reader{Apply: func(u Update) {
		for _, c := range slices.Concat(u.Parts...) {
			if c.Led() {
				*into = append(*into, c.Token(c.Scope))
			}
		}
	}}
}

func TestABatchKeepsItsTokens(t *testing.T) {
	var fromBatch []wire.Token
	b := &controlpb.RouteBatch{}
	if err := proto.Unmarshal(encoded(t), b); err != nil || collect(&fromBatch).Batch(b) != nil {
		t.Fatal("the batch is refused")
	}
	if !reflect.DeepEqual(fromBatch, tokens()) {
		t.Errorf("got %v, want %v", fromBatch, tokens())
	}
}

func FuzzBatch(f *testing.F) {
	f.Add(encoded(f))
	f.Fuzz(func(t *testing.T, data []byte) {
		var have []wire.Token
		b := &controlpb.RouteBatch{}
		if proto.Unmarshal(data, b) == nil && collect(&have).Batch(b) != nil && len(have) > 0 {
			t.Errorf("a refused batch has changed %d routes", len(have))
		}
	})
}

// In a stream, R is a reset, and S, P and U are the other kinds of batches, each with its revision and one scope. A bar ends a
// stream. The result has each request's revision and snapshot_after, and each update, with ! if it replaces the table.
func TestAReaderResumesAnInterruptedStream(t *testing.T) {
	kinds := map[byte]controlpb.RouteBatchKind{'R': kindReset, 'S': kindSnapshot, 'P': kindPartial, 'U': kindUpdate}
	for streams, want := range map[string]string{
		"R0- S1a P2b U2c U3d |":         "!abc d from3",
		"U1a P2b | U3c":                 "a from1 c",
		"R0- S5a | S3b | S7c P8d | U9e": "from5a from3b from3c !abce",
		"U1a R0- | R0- S2b U2c":         "a from0 !bc",
		"R0- S1a | R0- S2b | U2c":       "from1a from2b !bc",
	} {
		var got []string
		r := &Reader{Apply: func(u Update) {
			text := map[bool]string{true: "!"}[u.Replaces]
			for _, c := range slices.Concat(u.Parts...) {
				text += c.Scope
			}
			got = append(got, text)
		}}
		for b := range strings.FieldsSeq(streams) {
			if b == "|" {
				request := r.Resume("")
				got = append(got, fmt.Sprint("from", request.FromRevision, request.SnapshotAfter))
			} else if err := r.Batch(&controlpb.RouteBatch{Kind: kinds[b[0]], Revision: uint64(b[1] - '0'), Routes: []*controlpb.Route{{Suffix: b[2:]}}}); err != nil {
				t.Fatal(err)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %s, want %s", streams, got, want)
		}
	}
}
