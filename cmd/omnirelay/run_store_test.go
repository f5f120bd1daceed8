package main

import (
	"log/slog"
	"strings"
	"testing"
)

// Tenants that share a registry by mistake are reported as an error, and their runs succeed.
func TestQuietPrintsOnlyTheErrorsOfAStore(t *testing.T) {
	var out strings.Builder
	notes := &runNotes{out: &out, quiet: true}
	logger := slog.New(noteHandler{slog.DiscardHandler, notes.add, notes.print})
	logger.Warn("retrying")
	logger.Error("shared")
	if got, want := out.String(), "omnirelay: shared\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
