package main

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

// source is a type-checked file that can be mutated.
type source struct {
	path string // absolute
	name string // from the root of the module
	text []byte
	tree *ast.File
	file *token.File
	pkg  *types.Package
	info *types.Info
}

type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
	DepOnly                 bool
	Module                  struct{ Dir string }
}

func goCommand(args ...string) ([]byte, error) {
	cmd := exec.Command("go", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go %s: %w", strings.Join(args, " "), err)
	}
	return out, nil
}

// load returns the files of the packages that match a pattern, except generated files and test helpers.
func load(pattern string) (sources []*source, err error) {
	out, err := goCommand("list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles,DepOnly,Module", pattern)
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

func (p *listedPackage) check(fset *token.FileSet, imports types.Importer) (sources []*source, err error) {
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Selections: map[*ast.SelectorExpr]*types.Selection{}}
	var trees []*ast.File
	for _, name := range p.GoFiles {
		s := &source{path: filepath.Join(p.Dir, name), info: info}
		s.name = filepath.ToSlash(strings.TrimPrefix(s.path, p.Module.Dir+string(filepath.Separator)))
		if s.text, err = os.ReadFile(s.path); err != nil {
			return nil, err
		}
		if s.tree, err = parser.ParseFile(fset, s.path, s.text, parser.ParseComments); err != nil {
			return nil, err
		}
		s.file, trees = fset.File(s.tree.Pos()), append(trees, s.tree)
		if !ast.IsGenerated(s.tree) {
			sources = append(sources, s)
		}
	}
	pkg, err := (&types.Config{Importer: imports}).Check(p.ImportPath, fset, trees, info)
	for _, s := range sources {
		s.pkg = pkg
	}
	return sources, err
}

func (s *source) textOf(n ast.Node) string {
	return string(s.text[s.file.Offset(n.Pos()):s.file.Offset(n.End())])
}
