package main

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/ci/internal/gosource"
	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/ci/protocols/switches"
)

// placementCode names the code that places shards: whole files, and single functions of other files. The code for earlier protocols,
// in policy_v8.go, does not count.
var placementCode = []string{
	"core/internal/placement/*.go", "core/registry/internal/*/shards.go", "core/registry/internal/election/shard_*.go",
	"core/registry/internal/election/ballot.go", "core/registry/internal/election/forecast.go", "core/registry/internal/election/ranking.go",
	"core/registry/internal/election/policy.go", "core/registry/internal/apply/shard_failures.go", "core/registry/internal/apply/handover_prepare.go",
	"Scope.PassesOver", "Elector.NamedSuccessor", "Elector.DropsSuccessor",
	"Machine.elect", "Machine.electNamed", "Machine.vacate", "Machine.vacateLapsed",
}

func matches(pattern string, fn function) bool {
	matched, _ := path.Match(pattern, fn.File.Name) // the patterns are valid
	return matched || pattern == fn.name()
}

// finder collects the changes, and the edits that compile them in.
type finder struct {
	changes []switches.Change
	wraps   map[*gosource.File][]wrap
	names   map[string]int // how often each was given
}

func findChanges(files []*gosource.File, releases []recorded.Release) (*finder, error) {
	f := &finder{wraps: map[*gosource.File][]wrap{}, names: map[string]int{}}
	functions := reachable(files, "Machine.Apply", "Machine.ApplyMembers")
	for _, pattern := range placementCode {
		if !slices.ContainsFunc(functions, func(fn function) bool { return matches(pattern, fn) }) {
			return nil, fmt.Errorf("Registry.Apply calls nothing in %s; update placementCode in ci/protocols/changes.go", pattern)
		}
	}
	uses := map[string][]use{} // by name, because each package has its own copy of an imported constant
	for _, fn := range functions {
		for n := range ast.Preorder(fn.decl) {
			f.addConditions(fn, n)
			if rule := ruleAskedBy(fn, n); rule != "" {
				uses[rule] = append(uses[rule], use{fn, n.(*ast.CallExpr)})
			}
		}
	}
	if len(uses) == 0 {
		return nil, fmt.Errorf("Registry.Apply never calls Follows with a rule; update ruleAskedBy in ci/protocols/changes.go")
	}
	for _, file := range files {
		for n := range ast.Preorder(file.Tree) {
			if id, ok := n.(*ast.Ident); ok && isRule(file.Info.Defs[id]) {
				rule := file.Info.Defs[id].(*types.Const)
				f.addRule(file, id, previousProtocol(rule, releases), uses[rule.Name()])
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

// use is a call of Tables.Follows.
type use struct {
	function
	call *ast.CallExpr
}

func isRule(o types.Object) bool {
	c, ok := o.(*types.Const)
	return ok && strings.HasSuffix(c.Type().String(), "/rule.Rule")
}

// ruleAskedBy returns the rule's name if the node is like g.Follows(rule.Name), and "" otherwise.
func ruleAskedBy(fn function, n ast.Node) string {
	if call, ok := n.(*ast.CallExpr); ok && len(call.Args) == 1 && strings.HasSuffix(fn.TextOf(call.Fun), ".Follows") {
		if name, ok := call.Args[0].(*ast.SelectorExpr); ok && isRule(fn.Info.Uses[name.Sel]) {
			return name.Sel.Name
		}
	}
	return ""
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
	if slices.ContainsFunc(placementCode, func(pattern string) bool { return matches(pattern, fn) }) {
		c.Kind = switches.Placement
	}
	f.wraps[fn.File] = append(f.wraps[fn.File], switchCondition(condition, f.add(fn.File, condition, c), value))
}
