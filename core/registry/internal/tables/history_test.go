package tables

import (
	"crypto/sha256"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

// importedChain returns four records of release 0.1, of which the last marks the import, and three current ones.
// The current ones have the texts with which the two hash formulas collide.
func importedChain() (chain []*core.Record) {
	add := func(r *core.Record, oldTexts ...string) {
		if r.Seq = uint64(len(chain) + 1); len(chain) > 0 {
			r.PrevHash = chain[len(chain)-1].Hash
		}
		sum := sha256.Sum256(appendTexts(appendCommonFields(nil, r), oldTexts...))
		if r.Hash = sum[:]; len(chain) >= 4 {
			r.Hash = hashRecord(r)
		}
		chain = append(chain, r)
	}
	moved := uint32(core.EventRegistrarMoved)
	add(&core.Record{Kind: uint32(core.EventMemberCordoned), MemberId: "a", Why: "repair"}, "why", "repair")
	add(&core.Record{Kind: moved, Why: "repair", Subject: "node-1"}, "why", "repair", "subject", "node-1")
	add(&core.Record{Kind: moved, Subject: "node-2"}, "subject", "node-2")
	add(&core.Record{Kind: moved, Reason: core.ReasonMoved})
	add(&core.Record{Kind: moved, Why: "why", Subject: "node-1"})
	add(&core.Record{Kind: uint32(core.EventElected), Scope: "s", Address: "host:1"})
	add(&core.Record{Kind: moved, Why: "subject", Subject: "node-2"})
	return chain
}

func TestImportedRecordsVerify(t *testing.T) {
	chain := importedChain()
	for i := range chain {
		if err := VerifyChain(nil, chain[i:]); err != nil {
			t.Errorf("from record %d: %v", i+1, err)
		}
		if err := VerifyChain(chain[i], chain[i+1:]); err != nil {
			t.Errorf("after record %d: %v", i+1, err)
		}
	}
}

func TestTamperedImportedRecordsFail(t *testing.T) {
	for name, tamper := range map[string]func(*core.Record){
		"why":     func(r *core.Record) { r.Why += "x" },
		"subject": func(r *core.Record) { r.Subject += "x" },
		"address": func(r *core.Record) { r.Address += "x" },
		"fence":   func(r *core.Record) { r.Fence++ },
		// These keep the hash valid under the other formula.
		"old why as subject":     func(r *core.Record) { r.Why, r.Subject = "why", r.Why },
		"old subject with a why": func(r *core.Record) { r.Why = "subject" },
		"new subject as why":     func(r *core.Record) { r.Why, r.Subject = r.Subject, "" },
		"new why removed":        func(r *core.Record) { r.Why = "" },
	} {
		for i, original := range importedChain() {
			chain := importedChain()
			if tamper(chain[i]); !proto.Equal(chain[i], original) && VerifyChain(nil, chain) == nil {
				t.Errorf("%s: the change of record %d is not detected", name, i+1)
			}
		}
	}
}
