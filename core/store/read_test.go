package store

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestADamagedAuditCellIsRefused(t *testing.T) {
	eighth, err := proto.Marshal(&logpb.State{History: []*core.Record{{Seq: 8}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := decodeRecords(Cell{Name: recordsName(8), Value: eighth}); err != nil {
		t.Fatalf("an intact cell was refused: %v", err)
	}
	for name, value := range map[string][]byte{"nothing": nil, "noise": {0xff}, "another record": eighth} {
		if _, err := decodeRecords(Cell{Name: recordsName(7), Value: value}); err == nil {
			t.Errorf("a cell that holds %s was accepted", name)
		}
	}
}
