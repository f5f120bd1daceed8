package raftlog

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// BenchmarkPersist is one acknowledged entry: one fdatasync of the real disk.
func BenchmarkPersist(b *testing.B) {
	for _, place := range []struct {
		name string
		dir  func() string
	}{{"disk", b.TempDir}, {"memory", func() string { return memoryDir(b) }}} {
		b.Run(place.name, func(b *testing.B) {
			l := mustOpen(b, place.dir())
			defer mustClose(b, l)
			data, i := content(1, 200), uint64(0)
			for b.Loop() {
				i++
				batch := log.Batch{HardState: hardState(1, 1, i), Entries: []*raftpb.Entry{entry(i+1, 1, data)}}
				if i%10_000 == 0 {
					batch.Checkpoint, batch.CompactTo = snapshot(i-1, 1, content(1, 100_000)), i-5_000
				}
				if err := l.persist(batch); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkOpen verifies a whole log.
func BenchmarkOpen(b *testing.B) {
	for _, megabytes := range []int{1, 100} {
		b.Run(fmt.Sprintf("%dMB", megabytes), func(b *testing.B) {
			dir := memoryDir(b)
			l := mustOpen(b, dir)
			for m := range uint64(megabytes) {
				batch := log.Batch{HardState: hardState(1, 1, m*1000+1)}
				for i := range uint64(1000) {
					batch.Entries = append(batch.Entries, entry(m*1000+i+2, 1, content(i, 1000)))
				}
				if err := l.Persist(batch); err != nil {
					b.Fatal(err)
				}
			}
			mustClose(b, l)
			for b.Loop() {
				mustClose(b, mustOpen(b, dir))
			}
		})
	}
}
