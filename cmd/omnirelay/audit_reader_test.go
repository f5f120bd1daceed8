package main

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// pagingNode answers with at most two records at a time.
type pagingNode struct {
	records []*controlpb.AuditRecord
	stuck   bool
}

func (n *pagingNode) ReadAudit(_ context.Context, r *controlpb.ReadAuditRequest, _ ...grpc.CallOption) (*controlpb.ReadAuditResponse, error) {
	first, last := n.records[0].Seq, n.records[len(n.records)-1].Seq
	answer := &controlpb.ReadAuditResponse{Trail: &controlpb.AuditTrail{FirstSeq: first, LastSeq: last, Missing: last - first + 1 - uint64(len(n.records))}}
	answer.Records = slices.DeleteFunc(slices.Clone(n.records), func(a *controlpb.AuditRecord) bool {
		return a.Seq <= r.GetAfter() || r.Before != nil && a.Seq >= r.GetBefore()
	})
	switch size, found := int(min(r.GetLimit(), 2)), len(answer.Records); {
	case found <= size:
	case r.After == nil:
		answer.Records = answer.Records[found-size:]
		answer.NextBefore = new(answer.Records[0].Seq)
	case n.stuck:
		answer.Records, answer.NextAfter = nil, r.After
	default:
		answer.Records = answer.Records[:size]
		answer.NextAfter = new(answer.Records[size-1].Seq)
	}
	return answer, nil
}

func TestAuditReader(t *testing.T) {
	without := func(from, to int) func(*pagingNode) {
		return func(n *pagingNode) { n.records = slices.Delete(n.records, from-1, to) }
	}
	for name, tc := range map[string]struct {
		node    func(*pagingNode)
		options auditOptions
		shown   []uint64
		says    string
	}{
		"newest, over several pages":  {options: auditOptions{after: -1, limit: 5}, shown: []uint64{2, 3, 4, 5, 6}},
		"oldest, over several pages":  {options: auditOptions{after: 1, limit: 3}, shown: []uint64{2, 3, 4}},
		"all is verified":             {options: auditOptions{after: -1, limit: 1, verify: true}, shown: []uint64{6}, says: "verified 6 records, 1 to 6"},
		"a trimmed trail is verified": {without(1, 2), auditOptions{after: 0, limit: 1, verify: true}, []uint64{3}, "verified 4 records, 3 to 6"},
		"a gap is reported":           {without(3, 4), auditOptions{after: -1, limit: 1, verify: true}, []uint64{6}, "2 are missing (3 to 4)"},
		"an old record is altered":    {func(n *pagingNode) { n.records[0].Actor = "x" }, auditOptions{after: -1, limit: 1, verify: true}, nil, "tampered"},
		"a node does not advance":     {func(n *pagingNode) { n.stuck = true }, auditOptions{after: 1, limit: 5}, nil, "does not advance"},
	} {
		t.Run(name, func(t *testing.T) {
			node, o := &pagingNode{records: trail(t).Records}, tc.options
			if tc.node != nil {
				tc.node(node)
			}
			shown, said := readAuditWith(t, node, &o)
			if !slices.Equal(shown, tc.shown) || !strings.Contains(said, tc.says) || tc.says == "" && said != "" {
				t.Errorf("showed %v and said %q, want %v and %q", shown, said, tc.shown, tc.says)
			}
		})
	}
}

// readAuditWith returns the numbers of the records to show, and the error or the result of the verification.
func readAuditWith(t *testing.T, node auditNode, o *auditOptions) (shown []uint64, said string) {
	o.given = func(string) bool { return false }
	filter, err := o.request("", time.Time{})
	if err != nil {
		t.Fatal(err)
	}
	r, err := newAuditReader(t.Context(), node, filter, o)
	if err != nil {
		return nil, err.Error()
	}
	answer, err := r.read(t.Context())
	for _, record := range answer.GetRecords() {
		shown = append(shown, record.Seq)
	}
	switch {
	case err != nil:
		return shown, err.Error()
	case r.verifier == nil:
		return shown, ""
	case r.verifier.gapsError() != nil:
		return shown, r.verifier.gapsError().Error()
	}
	return shown, r.verifier.summary()
}
