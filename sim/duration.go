package sim

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/sim/internal/document"
)

// Duration is a time.Duration that scenario files write like "1.5s".
type Duration time.Duration

// D converts d to a time.Duration.
func (d Duration) D() time.Duration { return time.Duration(d) }

func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(d.D().String()) }

func (d *Duration) UnmarshalJSON(b []byte) error {
	var s string
	if err := json.Unmarshal(b, &s); err != nil {
		return fmt.Errorf("want a duration like \"1.5s\": %w", err)
	}
	v, err := time.ParseDuration(s)
	*d = Duration(v)
	return err
}

const (
	ms  = time.Millisecond
	sec = time.Second
)

// MarshalJSON writes the delays like "1.5ms".
func (q Quality) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		DelayMin, DelayMax    Duration
		Loss, Duplicate, Late int
		LateMax               Duration
	}{Duration(q.DelayMin), Duration(q.DelayMax), q.Loss, q.Duplicate, q.Late, Duration(q.LateMax)})
}

// UnmarshalJSON reads delays like "1.5ms", or as numbers of nanoseconds.
func (q *Quality) UnmarshalJSON(b []byte) error {
	d, err := document.Parse("network.json", b)
	if err != nil {
		return err
	}
	d.Decode(q)
	return d.Err()
}
