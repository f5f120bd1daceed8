package shellword

import "testing"

func TestWordsAreQuotedForCmd(t *testing.T) {
	for word, want := range map[string]string{
		``:                        `""`,
		`C:\bin\omnirelay`:        `C:\bin\omnirelay`,
		`C:\Users\Jo O'Neil\.dev`: `"C:\Users\Jo O'Neil\.dev"`,
		`C:\R&D\`:                 `"C:\R&D\\"`,
		`shard/orders/*`:          `"shard/orders/*"`,
		`a\%PATH%`:                `"a\\"^%"PATH"^%`,
		`say "a|b"`:               `"say "\^""a|b"\^"`,
		"a\u3000b":                untypable,
		"a`b":                     untypable,
	} {
		if got := forCmd(word); got != want {
			t.Errorf("%s: got %s, want %s", word, got, want)
		}
	}
}
