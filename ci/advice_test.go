package ci_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// advisers lists the functions that suggest a command, by directory.
var advisers = map[string][]string{
	"adapters/node":           {"hint"},
	"cmd/omnirelay":           {"hint", "a.hint", "zoneHint"},
	"internal/monitor/health": {"a.command"},
	"cmd/omnirelay/meshrun":   {"r.Hint"},
}

// A name can begin with a dash. In a suggested command, it must be the value of a flag, or be marked so that it follows "--".
func TestSuggestedCommandsMarkTheirNames(t *testing.T) {
	positions := token.NewFileSet()
	for dir, functions := range advisers {
		files, _ := filepath.Glob(filepath.Join("..", dir, "*.go")) // the pattern is valid
		calls := 0
		for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			file, err := parser.ParseFile(positions, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				if call, ok := node.(*ast.CallExpr); ok && slices.Contains(functions, types.ExprString(call.Fun)) {
					calls++
					for _, word := range unmarkedNames(call) {
						t.Errorf("%s: write shellword.Name(%s)", positions.Position(word.Pos()), types.ExprString(word))
					}
				}
			}
		}
		if calls == 0 {
			t.Errorf("%s calls none of %v; correct the list", dir, functions)
		}
	}
}

// unmarkedNames skips the words of the command's own name, which end with the last literal that is not a flag or its value.
func unmarkedNames(call *ast.CallExpr) (found []ast.Expr) {
	if call.Ellipsis.IsValid() { // TestPastedAdviceNamesItsTexts runs the commands that are built from lists
		return nil
	}
	isValue := false
	for _, word := range call.Args {
		text := types.ExprString(word)
		switch _, literal := word.(*ast.BasicLit); {
		case isValue, strings.HasPrefix(text, "shellword."):
		case literal && !strings.HasPrefix(text, `"--`):
			found = nil
		case !literal:
			found = append(found, word)
		}
		isValue = strings.HasPrefix(text, `"--`)
	}
	return found
}
