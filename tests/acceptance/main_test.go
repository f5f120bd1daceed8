// Package acceptance_test checks the main guarantees end to end: members compete on a real
// cluster, their leaders are killed and paused, and a guarded resource records every write
// that it accepted.
package acceptance_test

import (
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
