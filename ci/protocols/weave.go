package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"path/filepath"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/ci/internal/gosource"
	"github.com/omnirelay/leadership/ci/protocols/recorded"
)

const switchesImport = `; import _switches "github.com/omnirelay/leadership/ci/protocols/switches"`

// wrap puts text around an expression. It adds no lines, so that stack traces name those of the tree.
type wrap struct {
	ast.Expr
	before, after string
}

func switchCondition(condition ast.Expr, number int, value bool) wrap {
	if value {
		return wrap{condition, fmt.Sprintf("(_switches.On(%d) || _switches.Saw(%[1]d, true, ", number), "))"}
	}
	return wrap{condition, fmt.Sprintf("(!_switches.On(%d) && _switches.Saw(%[1]d, false, ", number), "))"}
}

func switchRule(u use, number int, protocol uint32) wrap {
	registry := u.TextOf(u.call.Fun.(*ast.SelectorExpr).X)
	return wrap{u.call, fmt.Sprintf("(%s.RulesVersion() == %d && _switches.Saw(%d, true, _switches.On(%[3]d)) || ", registry, protocol, number), ")"}
}

func weave(file *gosource.File, wraps []wrap) string {
	slices.SortStableFunc(wraps, func(a, b wrap) int { // outer expressions first
		return cmp.Or(cmp.Compare(a.Pos(), b.Pos()), cmp.Compare(b.End(), a.End()))
	})
	opens, closes := map[int]string{file.Tokens.Offset(file.Tree.Name.End()): switchesImport}, map[int]string{}
	for _, w := range wraps {
		from, to := file.Tokens.Offset(w.Pos()), file.Tokens.Offset(w.End())
		opens[from], closes[to] = opens[from]+w.before, w.after+closes[to]
	}
	var text strings.Builder
	for i, c := range file.Text {
		text.WriteString(closes[i] + opens[i])
		text.WriteByte(c)
	}
	return text.String()
}

// buildWorker compiles the worker into dir, with a switch for every change, and lists the changes beside it.
func buildWorker(dir string, releases []recorded.Release) error {
	var files []*gosource.File
	for _, pattern := range []string{"./core/internal/placement/...", "./core/registry/..."} {
		loaded, err := gosource.Load(pattern)
		if err != nil {
			return err
		}
		files = append(files, loaded...)
	}
	found, err := findChanges(files, releases)
	if err != nil {
		return err
	}
	o := overlay{}
	for file, wraps := range found.wraps {
		o[file.Path] = weave(file, wraps)
	}
	flag, err := o.write(filepath.Join(dir, "switched"))
	if err != nil {
		return err
	}
	if err := writeJSON(filepath.Join(dir, "changes.json"), found.changes); err != nil {
		return err
	}
	return execute(nil, "go", "build", flag, "-o", filepath.Join(dir, "worker"), "./ci/protocols/worker")
}
