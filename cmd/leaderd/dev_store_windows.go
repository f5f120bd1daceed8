package main

import (
	"context"
	"fmt"
)

func startDevStore(_ context.Context, o *devOptions) (devStore, error) {
	return devStore{}, fmt.Errorf("--store %s: leaderd dev starts no servers on Windows; leave it out, and raft keeps the registry", o.store)
}
