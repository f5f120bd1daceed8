//go:build unix

package auditdb

import (
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
)

// BenchmarkTrail builds a trail of each size once, and measures start-up, queries and writes on it.
func BenchmarkTrail(b *testing.B) {
	for _, size := range []int{400_000, 4_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			h, d := newHistory(b, 1), openDB(b, Options{MaxBytes: 1 << 30})
			var middle *core.Record
			var writing time.Duration
			for n := 0; n < size; n += 4000 {
				records, began := h.next(4000), cpuTime(b)
				must(b, d.Append(records))
				if writing += cpuTime(b) - began; n == size/2 {
					middle = records[0]
				}
			}
			must(b, d.Close())
			b.Run("open", func(b *testing.B) {
				for range timed(b) {
					opened, err := Open(d.o)
					if must(b, err); opened.Last().GetSeq() != uint64(size) {
						b.Fatal("the last record is missing")
					}
					must(b, opened.Close())
				}
				before := heapBytes()
				opened := openDB(b, d.o)
				b.ReportMetric(float64(heapBytes()-before)/1024, "heap-KiB")
				b.ReportMetric(float64(opened.Stats().Bytes)/(1<<20), "disk-MiB")
				b.ReportMetric(float64(size)/writing.Seconds(), "built-records/cpu-s")
			})
			d = openDB(b, d.o)
			benchmarkQueries(b, d, middle)
			b.Run("append-16", func(b *testing.B) {
				for range timed(b) {
					must(b, d.Append(h.next(16)))
				}
			})
		})
	}
}

func benchmarkQueries(b *testing.B, d *DB, middle *core.Record) {
	for _, c := range []struct {
		name   string
		narrow func(*auditquery.Query)
	}{
		{"newest", func(q *auditquery.Query) { q.Descending = true }},
		{"quiet-scope", func(q *auditquery.Query) { q.Scope = "quiet" }},
		{"busy-scope", func(q *auditquery.Query) { q.Scope, q.Descending = "billing/job-7", true }},
		{"member", func(q *auditquery.Query) { q.Member = "alice" }},
		{"busy-pattern", func(q *auditquery.Query) { q.Scope, q.Descending = "billing/*", true }},
		{"quiet-pattern", func(q *auditquery.Query) { q.Scope = "rare/*" }},
		{"process", func(q *auditquery.Query) { q.Member, q.Process = middle.MemberId, core.ProcessOf(middle) }},
		{"correlation", func(q *auditquery.Query) { q.CorrelationID = middle.CorrelationId }},
		{"time", func(q *auditquery.Query) { q.SinceNs = middle.WallNs }},
	} {
		b.Run(c.name, func(b *testing.B) {
			q := everything()
			q.Limit = 100
			c.narrow(&q)
			b.ReportAllocs()
			for range timed(b) {
				if page, err := d.Search(b.Context(), q); err != nil || len(page.Records) == 0 {
					b.Fatalf("found %d records: %v", len(page.Records), err)
				}
			}
		})
	}
}

func heapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second one empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// timed is b.Loop that also reports the CPU time, which depends less on the machine's load.
func timed(b *testing.B) func(func() bool) {
	return func(yield func() bool) {
		began := cpuTime(b)
		for b.Loop() {
			if !yield() {
				return
			}
		}
		b.ReportMetric((cpuTime(b)-began).Seconds()*1000/float64(b.N), "cpu-ms/op")
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
