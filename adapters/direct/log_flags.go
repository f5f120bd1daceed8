package direct

import (
	"cmp"
	"context"
	"log/slog"
	"strings"

	"github.com/omnirelay/leadership/internal/text/shellword"
)

// WithFlags returns a logger that appends flags to the command that a message suggests, in its attribute "command". A nil
// logger is the default one.
func WithFlags(logger *slog.Logger, flags ...string) *slog.Logger {
	return slog.New(withFlags{cmp.Or(logger, slog.Default()).Handler(), " " + shellword.Join(flags...)})
}

type withFlags struct {
	slog.Handler
	flags string
}

func (h withFlags) Handle(ctx context.Context, r slog.Record) error {
	completed := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		if a.Key == "command" && strings.HasPrefix(a.Value.String(), "omnirelay ") {
			a.Value = slog.StringValue(a.Value.String() + h.flags)
		}
		completed.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, completed)
}

func (h withFlags) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withFlags{h.Handler.WithAttrs(attrs), h.flags}
}

func (h withFlags) WithGroup(name string) slog.Handler {
	return withFlags{h.Handler.WithGroup(name), h.flags}
}
