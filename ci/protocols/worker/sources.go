package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
)

// sources says where the candidates for the logs of a protocol come from.
type sources struct {
	protocol     uint32
	taps         []string // files that testdata/tap.go has written
	first, seeds uint64
}

// each visits the tapped logs, and then the generated ones.
func (s sources) each(visit func(recorded.Log) error) error {
	var logs []recorded.Log
	for _, path := range s.taps {
		tapped, err := readTap(path)
		if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}
		for _, l := range tapped {
			logs = append(logs, rewrite(l, s.protocol))
		}
	}
	for _, l := range logs {
		if err := visit(l); err != nil {
			return err
		}
	}
	for i := range s.seeds {
		if err := visit(generateService(s.protocol, s.first+i)); err != nil {
			return err
		}
	}
	return nil
}

type tappedEntry struct {
	ID, Parent uint64
	recorded.Entry
}

// readTap returns the histories in a file that no other one continues, shortest first.
func readTap(path string) (logs []recorded.Log, _ error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var ids []uint64
	byID, continued := map[uint64]*tappedEntry{}, map[uint64]bool{}
	for d := json.NewDecoder(file); d.More(); {
		e := &tappedEntry{}
		if err := d.Decode(e); err != nil {
			return nil, err
		}
		if byID[e.ID] == nil { // the tests of two packages may write the same entry
			ids, byID[e.ID], continued[e.Parent] = append(ids, e.ID), e, true
		}
	}
	for i, id := range slices.DeleteFunc(ids, func(id uint64) bool { return continued[id] }) {
		l := recorded.Log{Name: fmt.Sprint(strings.TrimSuffix(filepath.Base(path), ".tap"), "/", i)}
		for e := byID[id]; e != nil; e = byID[e.Parent] {
			l.Entries = append(l.Entries, e.Entry)
		}
		slices.Reverse(l.Entries)
		logs = append(logs, l)
	}
	slices.SortStableFunc(logs, func(a, b recorded.Log) int { return len(a.Entries) - len(b.Entries) })
	return logs, nil
}
