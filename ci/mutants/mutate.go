package main

import (
	"go/ast"
	"go/token"
	"go/types"
	"math/rand/v2"
	"slices"

	"github.com/omnirelay/leadership/ci/internal/gosource"
)

// The kinds of mutants. A sample has equally many of each.
const (
	flippedComparison = "flipped comparison"
	droppedCondition  = "dropped condition"
	droppedStatement  = "dropped statement"
	swappedField      = "swapped field"
)

var kinds = []string{flippedComparison, droppedCondition, droppedStatement, swappedField}

// mutant is one change to a node of a file.
type mutant struct {
	number int // in the sample, from 1
	kind   string
	source *gosource.File
	node   ast.Node
	// becomes is the node's text in a diff. The build keeps the node and puts it between before and after, so that
	// mutants can nest. In before, %d stands for the number.
	becomes, before, after string
}

var opposites = map[token.Token]token.Token{
	token.EQL: token.NEQ, token.NEQ: token.EQL, token.LSS: token.GEQ, token.GEQ: token.LSS, token.GTR: token.LEQ, token.LEQ: token.GTR,
}

// finder collects the mutants of one file.
type finder struct {
	*gosource.File
	rng   *rand.Rand
	found []*mutant
}

// findMutants returns every mutant of the sources, with one random partner for each field.
func findMutants(sources []*gosource.File, rng *rand.Rand) (all []*mutant) {
	for _, s := range sources {
		f := &finder{File: s, rng: rng}
		ast.PreorderStack(s.Tree, nil, func(n ast.Node, stack []ast.Node) bool {
			if len(stack) == 0 {
				return true
			}
			return f.visit(n, stack[len(stack)-1])
		})
		all = append(all, f.found...)
	}
	return all
}

func (f *finder) visit(n, parent ast.Node) (descend bool) {
	if e, ok := n.(ast.Expr); f.isMessage(n, parent) || ok && f.Info.Types[e].Value != nil {
		return false
	}
	switch n := n.(type) {
	case *ast.BinaryExpr:
		f.binary(n)
	case *ast.IfStmt:
		f.force(droppedStatement, n.Cond, false)
		if _, covered := n.Cond.(*ast.BinaryExpr); !covered {
			f.force(droppedCondition, n.Cond, true)
		}
	case *ast.SwitchStmt:
		f.cases(n)
	case *ast.BlockStmt:
		f.statements(n.List)
	case *ast.CaseClause:
		f.statements(n.Body)
	case *ast.SelectorExpr:
		f.field(n, parent)
	}
	return true
}

// isMessage reports whether a node only produces text: a String or Error method, or an argument to be formatted.
func (f *finder) isMessage(n, parent ast.Node) bool {
	if fn, ok := n.(*ast.FuncDecl); ok {
		return fn.Name.Name == "String" || fn.Name.Name == "Error"
	}
	call, ok := parent.(*ast.CallExpr)
	if !ok {
		return false
	}
	signature, ok := f.Info.TypeOf(call.Fun).(*types.Signature)
	if !ok || !signature.Variadic() {
		return false
	}
	last := signature.Params().Len() - 1
	values, ok := signature.Params().At(last).Type().(*types.Slice)
	position := slices.IndexFunc(call.Args, func(arg ast.Expr) bool { return arg == n })
	return ok && types.Identical(values.Elem(), types.NewInterfaceType(nil, nil)) && position >= max(last-1, 0)
}

func (f *finder) add(kind string, n ast.Node, becomes, before, after string) {
	f.found = append(f.found, &mutant{kind: kind, source: f.File, node: n, becomes: becomes, before: before, after: after})
}

func (f *finder) binary(e *ast.BinaryExpr) {
	if opposite, ok := opposites[e.Op]; ok {
		f.add(flippedComparison, e, f.TextOf(e.X)+" "+opposite.String()+" "+f.TextOf(e.Y), "(_mutant.Is(%d) != (", "))")
	}
	if e.Op != token.LAND && e.Op != token.LOR {
		return
	}
	for _, operand := range []ast.Expr{e.X, e.Y} {
		if chain, ok := operand.(*ast.BinaryExpr); !ok || chain.Op != e.Op {
			f.force(droppedCondition, operand, e.Op == token.LAND)
		}
	}
}

// force replaces a condition by a constant.
func (f *finder) force(kind string, condition ast.Expr, value bool) {
	switch t := f.Info.Types[condition]; {
	case t.Value != nil || !types.AssignableTo(t.Type, types.Typ[types.Bool]):
	case value:
		f.add(kind, condition, "true", "(_mutant.Skips(%[1]d) || _mutant.Saw(%[1]d, true, ", "))")
	default:
		f.add(kind, condition, "false", "(!_mutant.Skips(%[1]d) && _mutant.Saw(%[1]d, false, ", "))")
	}
}

// cases drops the cases of a switch that stands for a chain of if statements.
func (f *finder) cases(s *ast.SwitchStmt) {
	if s.Tag != nil {
		return
	}
	for _, clause := range s.Body.List {
		for _, condition := range clause.(*ast.CaseClause).List {
			f.force(droppedStatement, condition, false)
		}
	}
}

func (f *finder) statements(list []ast.Stmt) {
	for _, statement := range list {
		droppable := false
		switch s := statement.(type) {
		case *ast.AssignStmt:
			droppable = s.Tok != token.DEFINE
		case *ast.IncDecStmt:
			droppable = true
		case *ast.ExprStmt:
			call, ok := s.X.(*ast.CallExpr)
			droppable = ok && f.TextOf(call.Fun) != "panic" // the function may need it to end
		}
		if droppable {
			f.add(droppedStatement, statement, "", "if !_mutant.Is(%d) { ", " }")
		}
	}
}

// field swaps a number, string or boolean in a struct for another field of the same type.
func (f *finder) field(e *ast.SelectorExpr, parent ast.Node) {
	partners := f.partners(e)
	if len(partners) == 0 {
		return
	}
	written := false
	switch p := parent.(type) {
	case *ast.AssignStmt:
		written = slices.Contains(p.Lhs, ast.Expr(e))
	case *ast.IncDecStmt:
		written = true
	case *ast.RangeStmt:
		written = p.X != e
	case *ast.UnaryExpr:
		written = p.Op == token.AND
	case *ast.SelectorExpr: // a method, which may have a pointer receiver
		written = f.Info.Types[e].Addressable()
	}
	other := f.TextOf(e.X) + "." + partners[f.rng.IntN(len(partners))]
	if written {
		f.add(swappedField, e, other, "(*_mutant.Pick(%d, &", ", &"+other+"))")
	} else {
		f.add(swappedField, e, other, "_mutant.Pick(%d, ", ", "+other+")")
	}
}

func (f *finder) partners(e *ast.SelectorExpr) (names []string) {
	selection := f.Info.Selections[e]
	if selection == nil || selection.Kind() != types.FieldVal || len(selection.Index()) > 1 || !isPath(e.X) {
		return nil
	}
	holder := selection.Recv().Underlying()
	if pointer, ok := holder.(*types.Pointer); ok {
		holder = pointer.Elem().Underlying()
	}
	fields, isStruct := holder.(*types.Struct)
	if _, basic := selection.Type().Underlying().(*types.Basic); !basic || !isStruct {
		return nil
	}
	for v := range fields.Fields() {
		visible := v.Exported() || v.Pkg() == f.Package && v.Name() != "_"
		if visible && v.Name() != e.Sel.Name && types.Identical(v.Type(), selection.Type()) {
			names = append(names, v.Name())
		}
	}
	return names
}

// isPath reports whether an expression is like a.b.c, so that evaluating it twice has no effect.
func isPath(e ast.Expr) bool {
	if s, ok := e.(*ast.SelectorExpr); ok {
		return isPath(s.X)
	}
	_, ok := e.(*ast.Ident)
	return ok
}

// draw numbers a random sample, which takes the kinds in turn. A larger sample of the same seed begins with the smaller one.
func draw(all []*mutant, size int, rng *rand.Rand) (sample []*mutant) {
	byKind := map[string][]*mutant{}
	for _, i := range rng.Perm(len(all)) {
		byKind[all[i].kind] = append(byKind[all[i].kind], all[i])
	}
	for turn := 0; len(sample) < min(size, len(all)); turn++ {
		if left := byKind[kinds[turn%len(kinds)]]; turn/len(kinds) < len(left) {
			m := left[turn/len(kinds)]
			m.number, sample = len(sample)+1, append(sample, m)
		}
	}
	return sample
}
