package auditdb

import (
	"bytes"
	"context"
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

// maintain starts [DB.Run] in a synctest bubble, with a registry that has the records recent. The function that it
// returns lets virtual time pass.
func maintain(t *testing.T, d *DB, recent []*core.Record, peers ...Peer) (run func(time.Duration)) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.Run(t.Context(), Sources{Peers: func() []Peer { return peers }, Recent: func(after uint64, limit int) []*core.Record {
			records := above(recent, after)
			return records[:min(len(records), limit)]
		}})
	}()
	t.Cleanup(func() { <-done })
	return func(d time.Duration) {
		time.Sleep(d)
		synctest.Wait()
	}
}

func peerOf(d *DB) Peer {
	return Peer{"peer", func(_ context.Context, before uint64) ([]*core.Record, error) { return d.Preceding(before) }}
}

func holding(t *testing.T, pieces ...[]*core.Record) *DB {
	d := openDB(t, Options{})
	for _, records := range pieces {
		must(t, d.Append(records))
	}
	return d
}

func TestGapsAreRefilledFromSeveralPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := chain(t, 12_000)
		d := holding(t, all[100:700], all[11_000:])
		down := Peer{"down", func(context.Context, uint64) ([]*core.Record, error) { return nil, errors.New("refused") }}
		maintain(t, d, nil, down, peerOf(holding(t, all[:3000], all[4000:])), peerOf(holding(t, all[2900:4100])))(tick)
		sameRecords(t, stored(t, d, all), all)
	})
}

func TestRecordsOutsideTheChainAreRefused(t *testing.T) {
	all := chain(t, 600)
	changed := slices.Clone(all[:500])
	changed[400] = proto.CloneOf(changed[400])
	changed[400].MemberId = "mallory"
	for name, records := range map[string][]*core.Record{
		"changed": changed, "another history": newHistory(t, 2).next(500), "one left out": slices.Concat(all[:400], all[401:500]),
		"too early": all[:499], "too late": all[:501],
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := holding(t, all[500:])
				var calls atomic.Int64
				maintain(t, d, nil, Peer{"bad", func(context.Context, uint64) ([]*core.Record, error) {
					calls.Add(1)
					return records, nil
				}})(3 * time.Minute)
				sameRecords(t, stored(t, d, all), all[500:])
				if n := calls.Load(); n < 2 || n > 10 || d.Stats().Damaged != 0 {
					t.Errorf("the peer was asked %d times: %+v", n, d.Stats())
				}
			})
		})
	}
}

// No query and no new record reveals the damage.
func TestAnIdleNodeRepairsItself(t *testing.T) {
	all := chain(t, 3000)
	for name, damage := range map[string]func(path string) error{
		"deleted": os.Remove,
		"cut":     func(path string) error { return os.Truncate(path, 5000) },
		"flipped": func(path string) error {
			data, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, bytes.ReplaceAll(data, all[1500].Hash, make([]byte, 32)), fileMode))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := holding(t, all)
				run := maintain(t, d, all[2900:], peerOf(holding(t, all[:2950])))
				must(t, damage(d.path(FileName)))
				run(5 * tick)
				if s := d.Stats(); s.Damaged != 1 {
					t.Errorf("got %+v", s)
				}
				sameRecords(t, readAll(t, d.o.Dir), all)
			})
		})
	}
}

func TestASingleNodeRefillsFromItsRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := chain(t, 9000)
		d := holding(t, all[:100], all[8000:8100])
		maintain(t, d, all[2000:])(3 * tick)
		sameRecords(t, stored(t, d, all), slices.Concat(all[:100], all[2000:]))
	})
}

func TestRefillDoesNotUndoRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, d := chain(t, 30_000), openDB(t, Options{MaxBytes: 1 << 20})
		must(t, d.Append(all[:10]))
		must(t, os.Remove(d.path(FileName))) // the trail now starts with a gap that is too large to fill
		run := maintain(t, d, all[29_000:], peerOf(holding(t, all)))
		run(5 * tick)
		records := stored(t, d, all)
		if s := d.Stats(); len(records) < 4000 || s.Last != 30_000 || s.Missing() != 0 || s.Bytes > d.o.MaxBytes {
			t.Fatalf("the trail has records %s: %+v", ranges(records), s)
		}
		before := d.file.transaction
		if run(3 * time.Minute); d.file.transaction != before {
			t.Error("the full file is still being written")
		}
	})
}
