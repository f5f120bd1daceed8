// Package testseed gives tests random numbers that are the same in every run, unless the
// environment asks for another seed.
package testseed

import (
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// env is the environment variable that overrides the default seed. make explore sets it.
const env = "LEADERSHIP_TEST_SEED"

// Get returns the seed for a test, and logs it so that a failure can be repeated.
func Get(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if text := os.Getenv(env); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s=%q: want one non-negative integer", env, text)
		}
	}
	t.Logf("%s=%d", env, seed)
	return seed
}

// Rand returns a generator that is seeded by [Get].
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Get(t), 0))
}
