// Package telemetry provides a node's Prometheus metrics, and logs one line for
// each change in the registry.
package telemetry

import (
	"context"
	"io"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/lmittmann/tint"
	"golang.org/x/term"
)

// NewLogger returns a logger that writes to w. format is text, json, or auto: text on a terminal, else json. Text is
// coloured on a terminal only.
func NewLogger(w io.Writer, format string, level slog.Leveler) *slog.Logger {
	file, isFile := w.(*os.File)
	terminal := isFile && term.IsTerminal(int(file.Fd()))
	if format == "text" || format == "auto" && terminal {
		return slog.New(tint.NewTextHandler(w, &tint.Options{Level: level, TimeFormat: time.StampMilli, NoColor: !terminal}))
	}
	return slog.New(jsonHandler{slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level})})
}

// jsonHandler writes durations as text instead of nanoseconds. ReplaceAttr could do that, but would slow down every line.
type jsonHandler struct{ slog.Handler }

func (h jsonHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return jsonHandler{h.Handler.WithAttrs(readable(slices.Clone(attrs)))}
}

func (h jsonHandler) WithGroup(name string) slog.Handler {
	return jsonHandler{h.Handler.WithGroup(name)}
}

func (h jsonHandler) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if kind := a.Value.Kind(); kind == slog.KindDuration || kind == slog.KindGroup || kind == slog.KindLogValuer {
			converted := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
			converted.AddAttrs(readable(slices.AppendSeq(make([]slog.Attr, 0, r.NumAttrs()), r.Attrs))...)
			return h.Handler.Handle(ctx, converted)
		}
	}
	return h.Handler.Handle(ctx, r)
}

// readable converts the durations in attrs, and returns attrs.
func readable(attrs []slog.Attr) []slog.Attr {
	for i, a := range attrs {
		if v := a.Value.Resolve(); v.Kind() == slog.KindDuration {
			attrs[i].Value = slog.StringValue(v.Duration().String())
		} else if v.Kind() == slog.KindGroup {
			attrs[i].Value = slog.GroupValue(readable(slices.Clone(v.Group()))...)
		}
	}
	return attrs
}
