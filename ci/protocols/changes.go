package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/ci/internal/gosource"
	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/ci/protocols/switches"
)

// placementFiles hold the code that places shards. Files for earlier protocols, such as shard_stall_v8.go, do not count.
var (
	placementFiles = []string{
		"core/internal/placement/*.go", "core/registry/shard_*.go",
		"core/registry/election.go", "core/registry/lapse.go", "core/registry/owner.go", "core/registry/prepare.go",
	}
	earlierPlacement = regexp.MustCompile(`_v[1-8]\.go$`)
)

func matches(pattern string, file *gosource.File) bool {
	matched, _ := path.Match(pattern, file.Name) // the patterns are valid
	return matched && !earlierPlacement.MatchString(file.Name)
}

// finder collects the changes, and the edits that compile them in.
type finder struct {
	changes []switches.Change
	wraps   map[*gosource.File][]wrap
	names   map[string]int // how often each was given
}

func findChanges(files []*gosource.File, releases []recorded.Release) (*finder, error) {
	f := &finder{wraps: map[*gosource.File][]wrap{}, names: map[string]int{}}
	functions := reachable(files, "Registry.Apply", "Registry.ApplyMembers")
	for _, pattern := range placementFiles {
		if !slices.ContainsFunc(functions, func(fn function) bool { return matches(pattern, fn.File) }) {
			return nil, fmt.Errorf("Registry.Apply calls nothing in %s; update placementFiles in ci/protocols/changes.go", pattern)
		}
	}
	uses := map[types.Object][]use{}
	for _, fn := range functions {
		for n := range ast.Preorder(fn.decl) {
			f.addConditions(fn, n)
			if rule := ruleAskedBy(fn, n); rule != nil {
				uses[rule] = append(uses[rule], use{fn, n.(*ast.CallExpr)})
			}
		}
	}
	if len(uses) == 0 {
		return nil, fmt.Errorf("Registry.Apply never calls follows with a rule; update ruleAskedBy in ci/protocols/changes.go")
	}
	for _, file := range files {
		for n := range ast.Preorder(file.Tree) {
			if id, ok := n.(*ast.Ident); ok && isRule(file.Info.Defs[id]) {
				rule := file.Info.Defs[id].(*types.Const)
				f.addRule(file, id, previousProtocol(rule, releases), uses[rule])
			}
		}
	}
	if len(f.changes) > switches.Max {
		return nil, fmt.Errorf("found %d changes; raise switches.Max", len(f.changes))
	}
	return f, nil
}

func (f *finder) add(file *gosource.File, at ast.Node, c switches.Change) (number int) {
	if f.names[c.Name]++; f.names[c.Name] > 1 {
		c.Name += fmt.Sprintf(" (%d)", f.names[c.Name])
	}
	c.Place = fmt.Sprintf("%s:%d", file.Name, file.Tokens.Line(at.Pos()))
	f.changes = append(f.changes, c)
	return len(f.changes) - 1
}

// use is a call of Registry.follows.
type use struct {
	function
	call *ast.CallExpr
}

func isRule(o types.Object) bool {
	c, ok := o.(*types.Const)
	return ok && strings.HasSuffix(c.Type().String(), "/registry.rule")
}

// ruleAskedBy returns the rule if the node is like g.follows(rule), and nil otherwise.
func ruleAskedBy(fn function, n ast.Node) types.Object {
	if call, ok := n.(*ast.CallExpr); ok && len(call.Args) == 1 && strings.HasSuffix(fn.TextOf(call.Fun), ".follows") {
		if id, _ := call.Args[0].(*ast.Ident); isRule(fn.Info.Uses[id]) {
			return fn.Info.Uses[id]
		}
	}
	return nil
}

func previousProtocol(rule *types.Const, releases []recorded.Release) (previous uint32) {
	introduced, _ := constant.Uint64Val(rule.Val())
	for _, r := range releases {
		if uint64(r.Protocol) < introduced {
			previous = max(previous, r.Protocol)
		}
	}
	return previous
}

func (f *finder) addRule(file *gosource.File, rule *ast.Ident, protocol uint32, uses []use) {
	whole := f.add(file, rule, switches.Change{Name: "rule " + rule.Name, Kind: switches.Rule, Protocol: protocol})
	for _, u := range uses {
		numbers := []int{whole}
		if len(uses) > 1 {
			numbers = append(numbers, f.add(u.File, u.call, switches.Change{Name: "rule " + rule.Name + " in " + u.name(), Kind: switches.Use, Protocol: protocol}))
		}
		for _, n := range numbers {
			f.wraps[u.File] = append(f.wraps[u.File], switchRule(u, n, protocol))
		}
	}
}

// addConditions removes each operand of && and ||, and each branch of an if or a switch.
func (f *finder) addConditions(fn function, n ast.Node) {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		for _, operand := range []ast.Expr{n.X, n.Y} {
			if op := logicalOperator(n); op != token.ILLEGAL && logicalOperator(operand) != op {
				f.force(fn, operand, op == token.LAND)
			}
		}
	case *ast.IfStmt:
		f.addBranch(fn, n.Cond)
	case *ast.SwitchStmt:
		for i := 0; i < len(n.Body.List) && n.Tag == nil; i++ {
			for _, condition := range n.Body.List[i].(*ast.CaseClause).List {
				f.addBranch(fn, condition)
			}
		}
	}
}

// addBranch leaves out the value that the removal of single operands covers.
func (f *finder) addBranch(fn function, condition ast.Expr) {
	op := logicalOperator(condition)
	if op != token.LOR {
		f.force(fn, condition, false)
	}
	if op == token.ILLEGAL {
		f.force(fn, condition, true)
	}
}

func logicalOperator(e ast.Expr) token.Token {
	if b, ok := ast.Unparen(e).(*ast.BinaryExpr); ok && (b.Op == token.LAND || b.Op == token.LOR) {
		return b.Op
	}
	return token.ILLEGAL
}

func (f *finder) force(fn function, condition ast.Expr, value bool) {
	c := switches.Change{Kind: switches.Other, Name: fmt.Sprintf("%s: %s => %v", fn.name(), strings.Join(strings.Fields(fn.TextOf(condition)), " "), value)}
	if slices.ContainsFunc(placementFiles, func(pattern string) bool { return matches(pattern, fn.File) }) {
		c.Kind = switches.Placement
	}
	f.wraps[fn.File] = append(f.wraps[fn.File], switchCondition(condition, f.add(fn.File, condition, c), value))
}
