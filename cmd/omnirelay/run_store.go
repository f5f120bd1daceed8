package main

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
)

// standInStore makes this process a copy in direct mode.
func (r *runCommand) standInStore(cmd *cobra.Command, url string, note func(text string)) (*client.Client, error) {
	s, err := parseStore(cmd, url)
	if err != nil {
		return nil, err
	}
	// These hints are read in a log, far from this process's variables.
	r.plan.Hint = func(words ...string) string { return hint(slices.Concat(words, r.asker.storeFlags())...) }
	o := r.member
	o.MemberID = cmp.Or(o.MemberID, direct.MemberID(cmd.Flags().Arg(0)))
	o.Endpoints = []string{s.URL()} // where the witness reports
	r.completeMember(cmd, &o, "", note)
	options := direct.Options{Member: o}
	if !r.verbose {
		options.Logger = slog.New(noteHandler{slog.DiscardHandler, note, (&runNotes{out: cmd.ErrOrStderr()}).print})
	}
	return r.plan.OpenStore(cmd.Context(), options, func(ctx context.Context, o direct.Options) (*direct.Copy, error) {
		c, err := s.Start(ctx, o)
		if err == nil { // only an append can open a session, so a start that skips its job needs no witness
			c.BeforeAppend(func() { noteNoWitness(r.witness.Start(), note) })
		}
		return c, err
	})
}

// noteHandler turns what a copy logs about its store into notes. Errors are printed even with --quiet.
type noteHandler struct {
	slog.Handler
	note, alert func(text string)
}

func (noteHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

func (h noteHandler) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	for a := range r.Attrs {
		if a.Key == "error" {
			text += ": " + a.Value.String()
		}
	}
	if r.Level >= slog.LevelError {
		h.alert(text)
	} else {
		h.note(text)
	}
	return nil
}
