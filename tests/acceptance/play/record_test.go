//go:build unix

package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestAJournalContinuesAfterACutLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), deedsFile)
	if err := os.WriteFile(path, []byte("{\"at\":1}\n{\"at\":2"), 0o600); err != nil {
		t.Fatal(err)
	}
	j, err := openJournal(path)
	if err == nil {
		err = errors.Join(j.write(deed{At: 3}), j.file.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, err := readAll[deed](path); err != nil || !slices.Equal(got, []deed{{At: 1}, {At: 3}}) {
		t.Errorf("the journal holds %v, %v", got, err)
	}
}
