package auditchain_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/storage/auditchain"
	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

func TestSalvageKeepsEveryIntactRecord(t *testing.T) {
	all := backuptest.NewHistory(t, 0).Records
	stored, newest := all[:95], all[90:]
	changed := func(seqs ...uint64) []*core.Record {
		records := slices.Clone(stored)
		for _, seq := range seqs {
			records[seq-1] = proto.CloneOf(records[seq-1])
			records[seq-1].Actor = "somebody else"
		}
		return records
	}
	// A record of another history has a valid hash, and follows its predecessor.
	other, fork := backuptest.NewHistory(t, 0), backuptest.NewHistory(t, 0)
	cordon := func(h *backuptest.History, members ...string) {
		for _, m := range members {
			h.Apply(t, &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: m, Cordoned: true}}})
		}
	}
	cordon(other, "forged")
	cordon(fork, "a", "b", "c")

	for name, c := range map[string]struct {
		sources     [][]*core.Record
		newest      []*core.Record
		first       uint64
		wantMissing []uint64
	}{
		"whole":                    {[][]*core.Record{stored}, newest, 1, nil},
		"trimmed":                  {[][]*core.Record{stored[40:]}, newest, 41, nil},
		"nothing stored":           {[][]*core.Record{nil}, newest, 91, nil},
		"gaps":                     {[][]*core.Record{slices.Concat(stored[:3], stored[5:89])}, newest, 1, []uint64{4, 5, 90}},
		"damaged":                  {[][]*core.Record{changed(8, 9, 10, 11, 12, 13, 14, 30, 93)}, newest, 1, []uint64{8, 9, 10, 11, 12, 13, 14, 30}},
		"damaged in only one copy": {[][]*core.Record{changed(3, 30), changed(4, 50)}, newest, 1, nil},
		"forged":                   {[][]*core.Record{slices.Concat(other.Records, fork.Records[101:])}, fork.Records[102:], 1, []uint64{101, 102}},
	} {
		var sources []auditchain.Reader
		for _, records := range c.sources {
			sources = append(sources, backuptest.PagesOf(records))
		}
		var missing []uint64
		next := c.first
		s, err := auditchain.Salvage(c.newest, sources...).Each(t.Context(), func(run []*core.Record) error {
			for ; next < run[0].Seq; next++ {
				missing = append(missing, next)
			}
			next += uint64(len(run))
			return nil
		})
		if err != nil || s.First != c.first || !slices.Equal(missing, c.wantMissing) || s.Missing != uint64(len(missing)) {
			t.Errorf("%s: got %v, missing %v, error %v", name, s, missing, err)
		}
	}
}

func TestContainsFindsOnlyTheTrailsOwnRecords(t *testing.T) {
	all := backuptest.NewHistory(t, 0).Records
	stored, newest := backuptest.PagesOf(slices.Concat(all[10:20], all[30:])), all[90:95]
	for _, r := range all {
		want := r.Seq > 10 && r.Seq <= 20 || r.Seq > 30 && r.Seq <= 95 // later records were made since the registry was read
		own, err := auditchain.Contains(t.Context(), r.Seq, r.Hash, newest, stored)
		other, _ := auditchain.Contains(t.Context(), r.Seq, r.PrevHash, newest, stored)
		if err != nil || own != want || other {
			t.Errorf("record %d: %v; found: %t, want %t; with another hash: %t", r.Seq, err, own, want, other)
		}
	}
}
