package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Every format carries any text: JSON and YAML read back the same, and a table keeps it on one line.
func FuzzOutputFormatsCarryAnyText(f *testing.F) {
	for _, text := range []string{
		"", " ", " a ", "a\uFFFEb", "\uFFFF", "\uFEFFa", "a \u2028 b", "\u2029", "a\u0085b", "\u007F", "\u00A0", "🔑", "\U0010FFFF",
		"a\n", "\n a\n\n", "\t", "null", "~", "1e3", "- a", "a: b", "# a", "---", `\/`, `"'`, "&a", "!!int", strings.Repeat("k ", 600),
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) {
			t.Skip("the API refuses invalid UTF-8")
		}
		labels := map[string]string{text: text}
		for format, unmarshal := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
			var out bytes.Buffer
			p := printer{out: &out}
			p.format.Of = []string{format}
			var got struct{ Labels map[string]string }
			if err := p.printJSON(wire.JSON(&controlpb.Selector{Labels: labels})); err != nil {
				t.Fatalf("%s: %v", format, err)
			}
			if err := unmarshal(out.Bytes(), &got); err != nil || len(got.Labels) != 1 || got.Labels[text] != text {
				t.Errorf("%s: %q was read back as %q, %v", format, &out, got.Labels, err)
			}
		}
		table := terminal.NewTable("LABELS")
		table.Add(row(labelsText(labels))...)
		if line := table.Lines(false)[1]; strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("the table has the row %q", line)
		}
	})
}

func TestYAMLQuotesWhatOtherParsersReadAsNumbersOrTimes(t *testing.T) {
	for _, text := range []string{"0xFFFFFFFFFFFFFFFFFFFF", "1.0e+999", "0b_", "2001-12-14 21:59:43.10 -5", "2026-13-45"} {
		if got, err := yamlOf([]byte(`"` + text + `"`)); err != nil || string(got) != "---\n\""+text+`"` {
			t.Errorf("got %q, %v", got, err)
		}
	}
}

func TestYAMLOfAListIsOneDocument(t *testing.T) {
	for _, text := range []string{`{"a":[{"b":"x\n\n"},{"b":"y\n"},{"c":[1,2]}],"empty":[],"d":"z\n\n","e":["\n",{}],"f":{"g":true}}`, `{}`} {
		var got, want any
		out, err := yamlOf([]byte(text))
		if err := errors.Join(err, yaml.Unmarshal(out, &got), yaml.Unmarshal([]byte(text), &want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s became %q, %v", text, out, err)
		}
	}
}

func TestALabelValueCannotPassForAnotherLabel(t *testing.T) {
	if got := labelsText(map[string]string{"a": "1,b=2", "c": "3"}); got != `a="1,b=2",c=3` {
		t.Errorf("got %s", got)
	}
}
