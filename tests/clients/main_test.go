//go:build setup

// Package clients_test uses a real cluster from programs that are not ours: Python, Node.js and nginx.
package clients_test

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// within is how long any step may take.
const within = 10 * time.Second

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const grants = `access:
  grants:
    - {match: "spiffe://cluster-test/member/*", scopes: ["*"]}
`
