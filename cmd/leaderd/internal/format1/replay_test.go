package format1

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// encodedRecord returns an audit record that no log produces, with or without a matching hash.
func encodedRecord(t *testing.T, seq uint64, hashed bool) []byte {
	r := &core.Record{Seq: seq, Actor: "forger"}
	if hashed {
		r.Hash = hashRecord(r)
	}
	data, err := proto.Marshal(r)
	must(t, err)
	return data
}

func TestUnknownDataIsRefused(t *testing.T) {
	number := func(field protowire.Number, n uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(nil, field, protowire.VarintType), n)
	}
	_, err := newReplay(number(1, 2))
	wantError(t, err, "unknown format 2")
	_, err = newReplay(number(40, 1))
	wantError(t, err, "unknown field 40")
	_, err = decodeCommand(number(31, 1))
	wantError(t, err, "unknown field 31")
}

func TestStoredEntriesAreVerified(t *testing.T) {
	for want, spoil := range map[string]func(*storedLog){
		"":                          func(*storedLog) {},
		"entry 2 is missing":        func(l *storedLog) { l.entries = append(l.entries[:1], l.entries[2]) },
		"entry 3 is missing or was": func(l *storedLog) { l.entries[2].Term++ },
		"the entries end at 2":      func(l *storedLog) { l.entries = l.entries[:2] },
	} {
		log := &storedLog{lead: &logpb.Lead{Last: 3}}
		var chain []byte
		for index := range uint64(3) {
			chain = store.ChainEntry(chain, index+1, 1, nil)
			log.entries = append(log.entries, &logpb.StoredEntry{Index: index + 1, Term: 1, Chain: chain})
		}
		spoil(log)
		if _, err := log.replay(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

// FuzzReplay checks that any snapshot and entry are replayed or refused.
func FuzzReplay(f *testing.F) {
	_, copies := oldNodes(f)
	db, err := openRaftDB(copies[0])
	must(f, err)
	defer db.close()
	snapshot, err := db.snapshot()
	must(f, err)
	for index := db.state.LastEntry - 5; index <= db.state.LastEntry; index++ {
		e, err := db.entry(index)
		must(f, err)
		f.Add(snapshot.GetData(), e.GetData())
	}
	f.Fuzz(func(_ *testing.T, snapshot, entry []byte) {
		if g, err := newReplay(snapshot); err == nil && g.apply(g.Revision+1, 1, entry) == nil {
			_, _, _ = g.registry()
		}
	})
}
