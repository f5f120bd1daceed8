package main

import (
	"context"
	"fmt"
	"log/slog"
)

// shortTTLHandler turns the SDK's warnings about a short TTL and an ignored --overdue-after into notes, and discards the rest of its log.
type shortTTLHandler func(text string)

func (shortTTLHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level == slog.LevelWarn
}

func (h shortTTLHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h shortTTLHandler) WithGroup(string) slog.Handler      { return h }

func (h shortTTLHandler) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		switch a.Key {
		case "safeTTL":
			h(fmt.Sprintf("%s; use a --ttl of at least %v", r.Message, a.Value))
		case "overdueAfter":
			h(r.Message)
		}
	}
	return nil
}
