package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/internal/direct"
	"github.com/omnirelay/leadership/internal/direct/anystore"
)

// standInStore makes this process a copy in direct mode. It waits for an unreachable store as it would for a cluster.
func (r *runCommand) standInStore(cmd *cobra.Command, url string, note func(text string)) (*client.Client, error) {
	s, err := anystore.Parse(url)
	if err != nil {
		return nil, err
	}
	o := r.member
	o.MemberID = cmp.Or(o.MemberID, direct.MemberID(cmd.Flags().Arg(0)))
	o.Endpoints = []string{url} // where the witness reports
	r.completeMember(cmd, &o, "", note)
	ctx, began := cmd.Context(), time.Now()
	if r.limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.limit)
		defer cancel()
	}
	options := direct.Options{Member: o}
	if !r.verbose {
		options.Logger = slog.New(noteHandler{slog.DiscardHandler, note})
	}
	c, err := awaitStore(ctx, s, options, note)
	if err != nil {
		return nil, interruptedOr(cmd, err)
	}
	if cmd.Flags().Changed("timeout") && r.limit > 0 {
		c.Settle(ctx)
		r.waited = min(time.Since(began), r.limit-r.limit/10) // the rest is enough for an election, or to say what prevents it
	} else {
		c.Settle(cmd.Context()) // --no-wait must not take a dead leader for a live one, however long its TTL is
	}
	return c.Client, nil
}

func interruptedOr(cmd *cobra.Command, err error) error {
	if cmd.Context().Err() != nil {
		return &exitCode{code: 128 + int(syscall.SIGTERM)}
	}
	return err
}

// awaitStore starts a copy, and tries again until ctx ends unless the settings are wrong.
func awaitStore(ctx context.Context, s *anystore.Store, o direct.Options, note func(text string)) (*direct.Copy, error) {
	var cause error
	for {
		c, err := s.Start(ctx, o)
		if err == nil || store.IsUnfit(err) || strings.Contains(err.Error(), "x509: ") { // gRPC keeps only the text of a certificate's error
			return c, err
		}
		if cause == nil && ctx.Err() == nil {
			note("waiting for the store " + err.Error())
		}
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		if !backoff.Sleep(ctx, backoff.Jitter(time.Second/2)) {
			return nil, &exitCode{code: exitUnavailable, cause: fmt.Errorf("%w: %w", errTimedOut, cause)}
		}
	}
}

// noteHandler turns what a copy logs about its store into notes.
type noteHandler struct {
	slog.Handler
	note func(text string)
}

func (noteHandler) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

func (h noteHandler) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	for a := range r.Attrs {
		if a.Key == "error" {
			text += ": " + a.Value.String()
		}
	}
	h.note(text)
	return nil
}
