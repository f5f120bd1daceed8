// Package duration reads the durations in settings and on command lines, which may have days and weeks.
package duration

import (
	"errors"
	"math"
	"time"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

var (
	longUnit   = lazy.Regexp(`[\d.]+[dw]`)
	errInvalid = errors.New("use a duration such as 500ms, 30s, 15m, 6h, 1d or 2w, below 292 years")
)

// Parse is [time.ParseDuration] with the further units d (24 hours) and w (7 days).
func Parse(text string) (time.Duration, error) {
	d, err := time.ParseDuration(longUnit().ReplaceAllStringFunc(text, func(part string) string {
		last, hours := len(part)-1, int64(24)
		if part[last] == 'w' {
			hours *= 7
		}
		d, err := time.ParseDuration(part[:last] + "h")
		if err != nil || int64(d) > math.MaxInt64/hours {
			return part
		}
		return time.Duration(int64(d) * hours).String()
	}))
	if err != nil {
		return 0, errInvalid
	}
	return d, nil
}
