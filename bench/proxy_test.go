package main

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

func TestRoundTripsAreCountedAcrossReads(t *testing.T) {
	stream := []byte(strings.Repeat("Z row"+readyForQuery+"I", 3))
	for size := range stream {
		c := tripCounter{trips: new(atomic.Int64)}
		for chunk := range slices.Chunk(stream, size+1) {
			value(c.Write(chunk))
		}
		if got := c.trips.Load(); got != 3 {
			t.Errorf("reads of %d bytes: %d round trips, want 3", size+1, got)
		}
	}
}
