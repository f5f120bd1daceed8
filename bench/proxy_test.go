package main

import (
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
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

func TestDelaysDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		from, to := io.Pipe()
		copyDelayed(to, iotest.OneByteReader(strings.NewReader("abc")), time.Second)
		if got := string(value(io.ReadAll(from))); got != "abc" || time.Since(began) != time.Second {
			t.Errorf("got %q after %v", got, time.Since(began))
		}
	})
}
