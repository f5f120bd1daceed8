package rapidseed_test

import (
	"os"
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "github.com/omnirelay/leadership/internal/testkit/testseed/rapidseed"
)

func TestChecksDrawTheSameValues(t *testing.T) {
	if os.Getenv("RAPID_SEED") == "0" {
		t.Fatal("RAPID_SEED=0 asks for runs that cannot be repeated; choose another seed")
	}
	draw := func() (values []uint64) {
		rapid.Check(t, func(t *rapid.T) { values = append(values, rapid.Uint64().Draw(t, "value")) })
		return values
	}
	if first, second := draw(), draw(); !slices.Equal(first, second) {
		t.Errorf("the first check drew %v, the second %v", first, second)
	}
}
