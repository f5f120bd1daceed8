// Package telemetry tells people and machines what this process does: one log
// line for each transition, and the metrics of one node.
package telemetry

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/lmittmann/tint"
	"golang.org/x/term"
)

// LogOptions settle what is logged and how.
type LogOptions struct {
	Level  string         // debug, info, warn or error
	Format string         // text, json, or auto: text on a terminal, else json
	Var    *slog.LevelVar // takes Level, and changes it later; nil: it stays
}

// NewLogger returns a logger that writes to w. Text is coloured on a terminal only.
func NewLogger(w io.Writer, o LogOptions) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.Level)); err != nil {
		return nil, fmt.Errorf("log level %q: want debug, info, warn or error", o.Level)
	}
	o.Var = cmp.Or(o.Var, new(slog.LevelVar))
	o.Var.Set(level)
	file, isFile := w.(*os.File)
	terminal := isFile && term.IsTerminal(int(file.Fd()))
	switch {
	case o.Format == "text", o.Format == "auto" && terminal:
		return slog.New(tint.NewTextHandler(w, &tint.Options{Level: o.Var, TimeFormat: time.StampMilli, NoColor: !terminal})), nil
	case o.Format == "json", o.Format == "auto":
		return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: o.Var, ReplaceAttr: readable})), nil
	}
	return nil, fmt.Errorf("log format %q: want auto, text or json", o.Format)
}

// readable writes durations as people do: JSON would have nanoseconds. A level as text is not marshalled for each line.
func readable(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().String())
	} else if a.Key == slog.LevelKey {
		if level, ok := a.Value.Any().(slog.Level); ok {
			a.Value = slog.StringValue(level.String())
		}
	}
	return a
}
