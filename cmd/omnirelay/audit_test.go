package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// trail is an audit trail as a node tells it: two scopes, led by a member that left.
func trail(t *testing.T) *controlpb.ReadAuditResponse {
	t.Helper()
	node := apitest.New(t)
	node.Declare("a", "b")
	node.Leave(node.Join("node-1"))
	answer := &controlpb.ReadAuditResponse{}
	node.View(func(g *registry.Registry, _ replica.Status) {
		records, _ := g.History().AfterSeq(0, 100)
		for _, r := range records {
			answer.Records = append(answer.Records, wire.AuditRecordProto(r))
		}
	})
	if len(answer.Records) != 6 {
		t.Fatalf("%d records", len(answer.Records))
	}
	return answer
}

func verified(answers ...*controlpb.ReadAuditResponse) error {
	var records []*controlpb.AuditRecord
	for _, answer := range answers {
		records = append(records, answer.GetRecords()...)
	}
	_, err := verify(nil, records)
	return err
}

func TestAuditIsVerified(t *testing.T) {
	whole := trail(t)
	if err := verified(whole); err != nil {
		t.Errorf("a whole trail: %v", err)
	}
	first, second := &controlpb.ReadAuditResponse{Records: whole.Records[:2]}, &controlpb.ReadAuditResponse{Records: whole.Records[2:]}
	if err := verified(first, second); err != nil {
		t.Errorf("in two parts: %v", err)
	}
	if err := verified(second); err != nil {
		t.Errorf("from the middle: %v", err)
	}
	for name, tamper := range map[string]func(*controlpb.ReadAuditResponse){
		"another member": func(a *controlpb.ReadAuditResponse) { a.Records[3].MemberId = "node-9" },
		"another actor":  func(a *controlpb.ReadAuditResponse) { a.Records[3].Actor = "mallory" },
		"another time":   func(a *controlpb.ReadAuditResponse) { a.Records[3].OccurredAt.Nanos++ },
		"another kind":   func(a *controlpb.ReadAuditResponse) { a.Records[3].Kind = "EXPIRED" },
		"a label":        func(a *controlpb.ReadAuditResponse) { a.Records[3].Labels = map[string]string{"a": "b"} },
		"another hash":   func(a *controlpb.ReadAuditResponse) { a.Records[3].Hash = strings.Repeat("00", 32) },
		"no hash at all": func(a *controlpb.ReadAuditResponse) { a.Records[3].Hash = "what?" },
		"one is missing": func(a *controlpb.ReadAuditResponse) { a.Records = append(a.Records[:2], a.Records[3:]...) },
		"two swapped":    func(a *controlpb.ReadAuditResponse) { a.Records[2], a.Records[3] = a.Records[3], a.Records[2] },
	} {
		tampered := trail(t)
		tamper(tampered)
		if err := verified(tampered); !errors.Is(err, errChain) {
			t.Errorf("%s: %v", name, err)
		}
	}
	gap := &controlpb.ReadAuditResponse{Records: whole.Records[3:]}
	if err := verified(first, gap); !errors.Is(err, errChain) {
		t.Errorf("a gap between two parts: %v", err)
	}
	later := trail(t)
	later.Records[5].Kind = "INVENTED"
	if err := verified(later); err == nil || errors.Is(err, errChain) || !strings.Contains(err.Error(), "does not know") {
		t.Errorf("a kind of a later version: %v", err)
	}
}

func TestTheTrailNamesAnEviction(t *testing.T) {
	for subject, want := range map[string]string{core.AtOnce: "transfer (evicted)", "": "transfer"} {
		r := &controlpb.AuditRecord{Kind: core.EventDrainRequested.String(), Reason: core.AskTransfer, Subject: subject}
		if got := (&printer{}).auditReason(r); got != want {
			t.Errorf("the subject %q: got %q, want %q", subject, got, want)
		}
	}
}
