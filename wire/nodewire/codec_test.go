package nodewire_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/codec"
)

// Package codec is the supported way into this one. It accepts only whole messages, and encodes whatever it has accepted.
func FuzzCodec(f *testing.F) {
	command := &logpb.Command{RequestId: "r", Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: 7}}}
	whole, err := codec.Marshal(&log.Message{From: 1, To: 2, Proposal: []*logpb.Command{command}})
	if err != nil {
		f.Fatal(err)
	}
	if m, err := codec.Unmarshal(whole); err != nil || m.Proposal[0].GetCloseSession().GetSession() != 7 {
		f.Fatalf("decoded %+v, %v", m, err)
	}
	f.Add(whole)
	f.Add([]byte{})
	f.Add([]byte{1, 0xff})
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := codec.Unmarshal(data)
		if err != nil {
			if _, ok := errors.AsType[*core.Error](err); !ok {
				t.Fatalf("%T: %v; want a *core.Error", err, err)
			}
			return
		}
		if _, err := codec.Marshal(m); err != nil {
			t.Errorf("a decoded message cannot be encoded: %v", err)
		}
		for _, wrong := range [][]byte{data[:len(data)-1], bytes.Repeat(data, 2)} {
			if _, err := codec.Unmarshal(wrong); err == nil {
				t.Errorf("%d bytes were accepted as a message of %d", len(wrong), len(data))
			}
		}
	})
}
