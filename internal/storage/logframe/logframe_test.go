package logframe

import (
	"bytes"
	"testing"
)

// No flip of one byte, and no frame of another kind or number, may pass; and no input at all may panic.
func FuzzFrame(f *testing.F) {
	f.Add([]byte("payload"), uint64(7), uint16(3), byte(1))
	f.Add([]byte{}, uint64(0), uint16(0), byte(0))
	f.Fuzz(func(t *testing.T, payload []byte, number uint64, at uint16, mask byte) {
		_, _ = Audit.Payload(payload, number)
		frame := Audit.Seal(append(make([]byte, HeaderBytes), payload...), number)
		if got, err := Audit.Payload(frame, number); err != nil || !bytes.Equal(got, payload) {
			t.Fatalf("%q, %v; want %q", got, err, payload)
		}
		if _, err := WAL.Payload(frame, number); err == nil {
			t.Error("passed as another kind")
		}
		if _, err := Audit.Payload(frame, number+1); err == nil {
			t.Error("passed under another number")
		}
		i := int(at) % len(frame)
		frame[i] ^= mask
		if _, err := Audit.Payload(frame, number); err == nil && mask != 0 {
			t.Errorf("byte %d xor %#x passed", i, mask)
		}
	})
}
