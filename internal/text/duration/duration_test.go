package duration

import (
	"testing"
	"time"
)

func TestDaysAndWeeks(t *testing.T) {
	for text, hours := range map[string]float64{"1d": 24, "1.5d": 36, "1w1d30m": 192.5, "-1d": -24, "0d": 0} {
		if d, err := Parse(text); err != nil || d.Hours() != hours {
			t.Errorf("%s: got %v, %v", text, d, err)
		}
	}
	for _, text := range []string{"", "1", "d", "1day", "1ds", "1..d", "1mo", "213504d", "106751d1w"} {
		if d, err := Parse(text); err == nil {
			t.Errorf("%s: got %v", text, d)
		}
	}
}

func FuzzGoDurationsKeepTheirMeaning(f *testing.F) {
	f.Add("-1h2.5ms")
	f.Add("1w2d")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if want, invalid := time.ParseDuration(text); invalid == nil && (err != nil || got != want) {
			t.Errorf("got %v, %v; want %v", got, err, want)
		}
	})
}
