//go:build setup

package figures

import (
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
