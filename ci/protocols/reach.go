package main

import (
	"go/ast"
	"go/types"
	"slices"

	"github.com/omnirelay/leadership/ci/internal/gosource"
)

type function struct {
	*gosource.File
	decl   *ast.FuncDecl
	object *types.Func
}

// name returns a name such as Machine.Apply.
func (f function) name() string {
	if f.decl.Recv == nil {
		return f.object.Name()
	}
	receiver := f.decl.Recv.List[0].Type
	if pointer, ok := receiver.(*ast.StarExpr); ok {
		receiver = pointer.X
	}
	return f.TextOf(receiver) + "." + f.object.Name()
}

// reachable returns the functions that the named ones may call, in the order of the source. The method of an interface stands
// for all methods with its name.
func reachable(files []*gosource.File, roots ...string) (all []function) {
	byName := map[string][]function{}
	for _, file := range files {
		for _, d := range file.Tree.Decls {
			if decl, ok := d.(*ast.FuncDecl); ok {
				f := function{file, decl, file.Info.Defs[decl.Name].(*types.Func)}
				all, byName[decl.Name.Name] = append(all, f), append(byName[decl.Name.Name], f)
			}
		}
	}
	reached := map[function]bool{}
	queue := slices.DeleteFunc(slices.Clone(all), func(f function) bool { return !slices.Contains(roots, f.name()) })
	for ; len(queue) > 0; queue = queue[1:] {
		if f := queue[0]; !reached[f] {
			reached[f], queue = true, append(queue, f.callees(byName)...)
		}
	}
	return slices.DeleteFunc(all, func(f function) bool { return !reached[f] })
}

func (f function) callees(byName map[string][]function) (callees []function) {
	for n := range ast.Preorder(f.decl) {
		id, _ := n.(*ast.Ident)
		used, ok := f.Info.Uses[id].(*types.Func)
		if !ok {
			continue
		}
		receiver := used.Signature().Recv()
		for _, other := range byName[id.Name] {
			if other.object.FullName() == used.Origin().FullName() || receiver != nil && types.IsInterface(receiver.Type()) {
				callees = append(callees, other)
			}
		}
	}
	return callees
}
