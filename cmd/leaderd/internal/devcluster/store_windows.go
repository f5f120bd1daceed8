package devcluster

import (
	"context"
	"fmt"
)

func startDevStore(_ context.Context, o *Options) (devStore, error) {
	return devStore{}, fmt.Errorf("--store %s: leaderd dev cannot start store servers on Windows; omit the flag to use raft", o.Store)
}
