package ci_test

import (
	"go/ast"
	"go/types"
	"slices"
	"strings"
)

// This file finds the statements that write to the registry's tables. It judges by types, and follows a map or a slice through local
// variables, but not into the functions that it is passed to.

// inPlace lists the functions that modify their first argument. Each entry also stands for its variant that ends in Func.
var inPlace = []string{
	"delete", "clear", "copy", "maps.Copy", "maps.Delete", "proto.Merge", "proto.Reset",
	"slices.Compact", "slices.Delete", "slices.Insert", "slices.Replace", "slices.Reverse", "slices.Sort", "slices.SortStable",
}

// tableTypes holds the struct types that a Tables can contain, including the messages of the state, and their fields.
type tableTypes map[types.Object]bool

func newTableTypes(tables *types.Package) tableTypes {
	all := tableTypes{}
	all.add(tables.Scope().Lookup("Tables").Type())
	return all
}

func (all tableTypes) add(t types.Type) {
	if container, ok := t.Underlying().(interface{ Elem() types.Type }); ok {
		all.add(container.Elem())
		return
	}
	name := namedType(t)
	fields, ok := t.Underlying().(*types.Struct)
	if !ok || name == nil || all[name] || !ours(name.Pkg().Path()) {
		return
	}
	all[name] = true
	for field := range fields.Fields() {
		all[field] = true
		// These two are the input of an entry. Their messages are not stored, and proposers build such messages too.
		if name.Name() != "Tables" || field.Name() != "Entry" && field.Name() != "Command" {
			all.add(field.Type())
		}
	}
}

// namedType returns the name of a type, or of the type that it points to. It returns nil if there is none.
func namedType(t types.Type) *types.TypeName {
	if pointer, ok := t.(*types.Pointer); ok {
		t = pointer.Elem()
	}
	if named, ok := types.Unalias(t).(*types.Named); ok {
		return named.Obj()
	}
	return nil
}

// writtenIn reports whether a body writes to the tables.
func (all tableTypes) writtenIn(body ast.Node, info *types.Info) (writes bool) {
	w := writeFinder{tables: all, info: info, aliases: map[types.Object]bool{}}
	for n := range ast.Preorder(body) {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				writes = writes || w.isStored(target)
				if id, ok := target.(*ast.Ident); ok && i < len(n.Rhs) && w.isShared(n.Rhs[i]) {
					w.aliases[info.ObjectOf(id)] = true
				}
			}
		case *ast.IncDecStmt:
			writes = writes || w.isStored(n.X)
		case *ast.CallExpr:
			writes = writes || slices.Contains(inPlace, strings.TrimSuffix(types.ExprString(n.Fun), "Func")) && w.isShared(n.Args[0])
		}
	}
	return writes
}

type writeFinder struct {
	tables  tableTypes
	info    *types.Info
	aliases map[types.Object]bool // the local variables that share memory with the tables
}

// isStored reports whether an assignment to an expression changes the tables, and not a local copy.
func (w writeFinder) isStored(e ast.Expr) bool {
	switch e := ast.Unparen(e).(type) {
	case *ast.SelectorExpr:
		field := w.info.Selections[e]
		return field != nil && (w.tables[field.Obj()] && field.Indirect() || !field.Indirect() && w.isStored(e.X))
	case *ast.IndexExpr:
		return w.isShared(e.X)
	case *ast.StarExpr:
		return w.isShared(e.X)
	}
	return false
}

// isShared reports whether a map, a slice or a pointer refers to the tables.
func (w writeFinder) isShared(e ast.Expr) bool {
	if pointer, ok := w.info.TypeOf(e).(*types.Pointer); ok && w.tables[namedType(pointer)] {
		return true
	}
	switch e := ast.Unparen(e).(type) {
	case *ast.Ident:
		return w.aliases[w.info.Uses[e]]
	case *ast.SelectorExpr:
		return w.tables[w.info.Uses[e.Sel]]
	case *ast.IndexExpr:
		return w.isShared(e.X)
	case *ast.SliceExpr:
		return w.isShared(e.X)
	case *ast.UnaryExpr:
		return w.isStored(e.X)
	}
	return false
}
