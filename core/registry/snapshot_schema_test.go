package registry

import (
	"bytes"
	"crypto/sha256"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// Each bit of a state is flipped in turn, which yields unknown fields, wire types and enum values at every depth.
func TestTheQuickCheckOfASnapshotMissesNothingUnknown(t *testing.T) {
	b := newRegistryBench(t)
	b.declare("shard/a/1")
	b.open("m")
	state := b.g.Snapshot()
	state.History = state.History[len(state.History)-1:]
	state.Jobs = []*logpb.Job{{Scope: "job", LastRun: &logpb.Run{Fence: 1, Result: logpb.Run_RESULT_INTERRUPTED}}}
	whole, unknown := encodeState(state), 0
	if s := (&schema{message: state.ProtoReflect().Descriptor()}); !s.knows(whole) {
		t.Fatal("an ordinary state needs the slow check")
	}
	for bit := range 8 * len(whole) {
		data, decoded := bytes.Clone(whole), &logpb.State{}
		data[bit/8] ^= 1 << (bit % 8)
		if proto.Unmarshal(data, decoded) != nil || decoded.Format != stateFormat || !hasUnknown(decoded.ProtoReflect()) {
			continue
		}
		unknown++
		hash := sha256.Sum256(data)
		_, err := ReadSnapshot(coretest.MustMarshal(t, &logpb.Snapshot{State: data, Hash: hash[:]}), 0)
		if err == nil || !strings.Contains(err.Error(), "a newer build wrote it") {
			t.Fatalf("bit %d: %v", bit, err)
		}
	}
	if unknown < 50 {
		t.Errorf("only %d changes made something unknown", unknown)
	}
}
