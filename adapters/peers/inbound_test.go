package peers

import (
	"bufio"
	"bytes"
	"slices"
	"testing"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/nodepb"
)

func TestAnEndlessMessageIsRefusedByItsLength(t *testing.T) {
	length := protowire.AppendVarint(nil, wire.MaxMessageBytes+1)
	if err := new(Peers).receive(2, bufio.NewReader(bytes.NewReader(length))); core.AsRefusal(err).Field != "message" {
		t.Fatalf("have %v", err)
	}
}

func framedAck(tb testing.TB) []byte {
	tb.Helper()
	var b bytes.Buffer
	if _, err := protodelim.MarshalTo(&b, &nodepb.Message{From: 2, To: 1, Kind: &nodepb.Message_Ack{Ack: &nodepb.Ack{Session: 1, Number: 1}}}); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

func TestWhatArrivedTogetherDoesNotWaitForAHalfMessage(t *testing.T) {
	var batches []int
	p := &Peers{o: Options{Self: 1, Deliver: func(m ...corelog.Message) { batches = append(batches, len(m)) }}}
	three := bytes.Repeat(framedAck(t), 3)
	if err := p.receive(2, bufio.NewReader(bytes.NewReader(three[:len(three)-1]))); !slices.Equal(batches, []int{2}) {
		t.Errorf("delivered %v, then %v", batches, err)
	}
}

// FuzzReceive: nothing panics, and nothing is delivered that is not of the connection's two nodes.
func FuzzReceive(f *testing.F) {
	f.Add(bytes.Repeat(framedAck(f), 2))
	f.Fuzz(func(t *testing.T, data []byte) {
		p := &Peers{o: Options{Self: 1, Deliver: func(all ...corelog.Message) {
			if slices.ContainsFunc(all, func(m corelog.Message) bool { return m.From != 2 || m.To != 1 }) {
				t.Fatalf("delivered: %v", all)
			}
		}}}
		_ = p.receive(2, bufio.NewReader(bytes.NewReader(data)))
	})
}
