// Package placement_test scores the placement of shards in situations that users meet; see README.md.
package placement_test

import (
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

var tracing = flag.Bool("calls", false, "print each start and exit of a worker, and each call of Prepare, Gained and Lost")

// A situation is one row of the scorecard.
type situation struct {
	name   string
	shards int
	// script is what happens to the service. The columns served_s and even_s count from its return.
	script func(*service)
	limits row

	settles                      bool // it is measured until no shard moves any more
	short                        bool // it also runs with -short
	direct, witness, coordinator bool // the last two need a cluster
}

func TestScorecard(t *testing.T) {
	score(t, slices.Concat(healthy, slowLoads, balanced, deployments, outages, badReleases))
}

// score prints the row of each situation, and checks its limits.
func score(t *testing.T, situations []situation) {
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the coordinator logs there
	for _, sit := range situations {
		if testing.Short() && !sit.short {
			continue
		}
		virtual.Run(t, sit.name, func(t *testing.T) {
			figures := play(t, sit)
			fmt.Printf("row %-28s %v\n", sit.name, figures)
			for _, c := range columns {
				if limit, limited := sit.limits[c]; limited && figures[c] > limit {
					t.Errorf("%s is %.2f, and the limit is %v", c, figures[c], limit)
				}
			}
		})
	}
}
