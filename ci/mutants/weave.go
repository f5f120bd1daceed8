package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/ci/internal/gosource"
)

const activeImport = `; import _mutant "github.com/omnirelay/leadership/ci/mutants/active"`

func (m *mutant) span() (from, to int) {
	return m.source.Tokens.Offset(m.node.Pos()), m.source.Tokens.Offset(m.node.End())
}

// weave returns the text of a file with its mutants. It adds no lines, so that stack traces name those of the tree.
func weave(s *gosource.File, mutants []*mutant) []byte {
	slices.SortStableFunc(mutants, func(a, b *mutant) int { // outer nodes first
		return cmp.Or(cmp.Compare(a.node.Pos(), b.node.Pos()), cmp.Compare(b.node.End(), a.node.End()))
	})
	opens, closes := map[int]string{s.Tokens.Offset(s.Tree.Name.End()): activeImport}, map[int]string{}
	for _, m := range mutants {
		from, to := m.span()
		opens[from] += fmt.Sprintf(m.before, m.number)
		closes[to] = m.after + closes[to]
	}
	var text bytes.Buffer
	for i, c := range s.Text {
		text.WriteString(closes[i] + opens[i])
		text.WriteByte(c)
	}
	return text.Bytes()
}

// writeOverlay writes the mutated files to dir, and returns the file that go build takes as -overlay.
func writeOverlay(dir string, sample []*mutant) (string, error) {
	bySource, replace := map[*gosource.File][]*mutant{}, map[string]string{}
	for _, m := range sample {
		bySource[m.source] = append(bySource[m.source], m)
	}
	for s, mutants := range bySource {
		replace[s.Path] = filepath.Join(dir, strings.ReplaceAll(s.Name, "/", "-")+".woven")
		if err := os.WriteFile(replace[s.Path], weave(s, mutants), 0o644); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, list, 0o644)
}

func (m *mutant) place() string {
	return fmt.Sprintf("%s:%d", m.source.Name, m.source.Tokens.Line(m.node.Pos()))
}

// diff shows the lines that the mutant changes.
func (m *mutant) diff() string {
	text := string(m.source.Text)
	from, to := m.span()
	first, last := strings.LastIndexByte(text[:from], '\n')+1, to+strings.IndexByte(text[to:], '\n')+1
	var diff strings.Builder
	for line := range strings.Lines(text[first:last]) {
		diff.WriteString("-" + line)
	}
	for line := range strings.Lines(text[first:from] + m.becomes + text[to:last]) {
		if strings.TrimSpace(line) != "" {
			diff.WriteString("+" + line)
		}
	}
	return diff.String()
}
