// Package rapidseed makes rapid's property tests repeatable. A test package imports it for its
// side effect: rapid then starts from a fixed seed instead of a random one. RAPID_SEED and
// -rapid.seed still select another seed.
package rapidseed

import (
	"flag"
	"os"

	_ "pgregory.net/rapid" // defines the flag before init runs
)

func init() {
	if os.Getenv("RAPID_SEED") != "" {
		return
	}
	if err := flag.Set("rapid.seed", "1"); err != nil {
		panic(err)
	}
}
