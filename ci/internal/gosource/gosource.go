// Package gosource loads type-checked source files for the tools that compile changed copies of them.
package gosource

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// File is a type-checked source file.
type File struct {
	Path    string // absolute
	Name    string // from the root of the module
	Text    []byte
	Tree    *ast.File
	Tokens  *token.File
	Package *types.Package
	Info    *types.Info
}

type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
	DepOnly                 bool
	Module                  struct{ Dir string }
}

// Go runs the go command, and returns its standard output.
func Go(args ...string) ([]byte, error) {
	cmd := exec.Command("go", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// Load returns the files of the packages that match a pattern, except generated files and test helpers.
func Load(pattern string) (sources []*File, err error) {
	out, err := Go("list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles,DepOnly,Module", pattern)
	if err != nil {
		return nil, err
	}
	fset, exports := token.NewFileSet(), map[string]string{}
	imports := importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); { // a package follows its dependencies
		var p listedPackage
		if err := d.Decode(&p); err != nil {
			return nil, err
		}
		exports[p.ImportPath] = p.Export
		if p.DepOnly || strings.HasSuffix(p.ImportPath, "test") {
			continue
		}
		files, err := p.check(fset, imports)
		if err != nil {
			return nil, err
		}
		sources = append(sources, files...)
	}
	return sources, nil
}

func (p *listedPackage) check(fset *token.FileSet, imports types.Importer) (sources []*File, err error) {
	info := &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Selections: map[*ast.SelectorExpr]*types.Selection{},
		Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
	}
	var trees []*ast.File
	for _, name := range p.GoFiles {
		s := &File{Path: filepath.Join(p.Dir, name), Info: info}
		s.Name = filepath.ToSlash(strings.TrimPrefix(s.Path, p.Module.Dir+string(filepath.Separator)))
		if s.Text, err = os.ReadFile(s.Path); err != nil {
			return nil, err
		}
		if s.Tree, err = parser.ParseFile(fset, s.Path, s.Text, parser.ParseComments); err != nil {
			return nil, err
		}
		s.Tokens, trees = fset.File(s.Tree.Pos()), append(trees, s.Tree)
		if !ast.IsGenerated(s.Tree) {
			sources = append(sources, s)
		}
	}
	pkg, err := (&types.Config{Importer: imports}).Check(p.ImportPath, fset, trees, info)
	for _, s := range sources {
		s.Package = pkg
	}
	return sources, err
}

// TextOf returns the source text of a node.
func (s *File) TextOf(n ast.Node) string {
	return string(s.Text[s.Tokens.Offset(n.Pos()):s.Tokens.Offset(n.End())])
}
