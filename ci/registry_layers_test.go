package ci_test

import (
	"fmt"
	"go/ast"
	"go/types"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// This file has the rules for the layers of core/registry. The compiler already keeps a layer from importing a higher one.

// entryPoints are the only functions of the public API that may change a registry.
var entryPoints = []string{
	"registry.New", "registry.Restore", "registry.ReadSnapshot",
	"registry.Registry.Apply", "registry.Registry.ApplyMembers", "registry.Registry.Relocate", "registry.Registry.Limit",
}

// pinnedOutputs are also part of the protocol: replicas compare or store their results, and the recorded logs pin them.
var pinnedOutputs = []string{"registry.Registry.View", "registry.Registry.Hash", "registry.EncodeSnapshot", "rule.CommandVersion"}

// placementCallbacks implement placement.Workers, so only package placement calls them.
var placementCallbacks = []string{"election.Pool.Len", "election.Pool.Weight", "election.Pool.At", "election.Pool.Able", "election.Pool.Grade"}

// harmlessWrites lists the functions that queries may call although they assign to the types of the tables, with the reason.
var harmlessWrites = map[string]string{
	"tables.CandidacyIndex.Matching":      "it fills a cache, and only while an entry is applied",
	"tables.Tables.Snapshot":              "it changes its own copy of the state",
	"tables.Tables.Hash":                  "it changes its own snapshot",
	"tables.EncodeSnapshot":               "it changes the snapshot that it is given",
	"tables.Tables.SplitBrainRecord":      "it builds a new record",
	"registry.Census.indexCandidacies":    "it builds its own index",
	"registry.Registry.barredCandidacies": "it builds its own index",
	"registry.censusIndex.turnTo":         "it changes the census's own description of a scope",
	"registry.Census.whyVacant":           "it changes the census's own description of a scope",
	"registry.asVacant":                   "it changes its own copy of a scope",
	"registry.completeNode":               "it changes a command before that is proposed",
}

func TestTheRegistryKeepsItsLayers(t *testing.T) {
	report(t, loadRegistry(t, nil).problems())
}

func TestABrokenLayerOfTheRegistryIsFound(t *testing.T) {
	const writes = "writes to the tables"
	cases := []struct{ pkg, code, want string }{ // each Q gets a name of its own
		{"registry", "func (g *Registry) Q() uint64 { return g.m.State.NextFence }", ""},
		{"registry", "func (g *Registry) Q(sc scope) { sc.Cordoned = true }", ""},
		{"registry", "func (g *Registry) Q() { all := slices.Clone(g.m.State.Voters); slices.Sort(all) }", ""},

		{"registry", "func (g *Registry) Q() { g.m.State.NextFence++ }", writes},
		{"registry", "func (g *Registry) Q(sc scope) { sc.Leader = 0 }", writes},
		{"registry", "func (g *Registry) Q(sc *scope) { *sc = scope{} }", writes},
		{"registry", "func (g *Registry) Q(sc *scope) { sc.Ask.Final = true }", writes},
		{"registry", `func (g *Registry) Q() { delete(g.m.Scopes, "a") }`, writes},
		{"registry", `func (g *Registry) Q() { ids := g.m.SessionsByMember["a"][1:]; ids[0] = 1 }`, writes},
		{"registry", "func (g *Registry) Q() { slices.Sort(g.m.State.Voters) }", writes},
		{"registry", "var Q = func(g *Registry) { g.m.LedScopes = 0 }", writes},
		{"election", "func (b *Ballot) Q(s *session) { s.Noted = true }", writes},
		{"registry", "func (g *Registry) Q(sc *scope) { g.m.AddScope(sc) }", "uses tables.Tables.AddScope, which writes"},
		{"registry", "func (g *Registry) Q() func() { return g.m.RecountSpread }", "uses tables.Tables.RecountSpread, which writes"},
		{"election", "func (g *Elector) Q(sc *scope) { g.EditScope(sc) }", "uses tables.Tables.EditScope, which writes"},

		{"registry", "func (g *Registry) Q() { g.m.Apply(1, 1, nil) }", "calls the command apply.Machine.Apply"},
		{"registry", "func (g *Registry) Q() { g.Relocate(Relocation{}) }", "calls the command registry.Registry.Relocate"},
		{"apply", "func (g *Machine) Q() {}", "is exported, but is not an entry point"},

		{"tables", "func (g *Tables) Q() int { return len(g.Scopes) }", "is not part of the protocol"},
	}
	added := map[string]string{}
	for i, c := range cases {
		added[c.pkg] += strings.Replace(c.code, "Q", fmt.Sprint("Q", i), 1) + "\n"
	}
	all := loadRegistry(t, added)
	all["registry.asVacant"].writes = false
	problems := strings.Join(all.problems(), "\n")
	for i, c := range cases {
		if strings.Contains(problems, fmt.Sprintf(".Q%d %s", i, c.want)) != (c.want != "") {
			t.Errorf("%s: want %q, got\n%s", c.code, c.want, problems)
		}
	}
	if want := "registry.asVacant does not write"; !strings.Contains(problems, want) {
		t.Errorf("an unneeded exception: want %q, got\n%s", want, problems)
	}
}

// registryFunction is a function, a method or a variable of the registry.
type registryFunction struct {
	pkg      string
	exported bool
	writes   bool     // in its own body
	uses     []string // the other functions that it names
}

// registryFunctions holds them by names such as tables.Tables.AddScope.
type registryFunctions map[string]*registryFunction

func (all registryFunctions) problems() (problems []string) {
	add := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	frozen := all.reachable(slices.Concat(entryPoints, pinnedOutputs, placementCallbacks), nil)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		f := all[name]
		if f.pkg != "registry" && !frozen[name] {
			add("%s is not part of the protocol: move it to core/registry", name)
		}
		if f.pkg == "apply" && f.exported && !slices.ContainsFunc(entryPoints, func(e string) bool { return slices.Contains(all[e].uses, name) }) {
			add("%s is exported, but is not an entry point: keep it private, so that no query can call it", name)
		}
		if f.pkg != "election" && f.pkg != "registry" || slices.Contains(entryPoints, name) || harmlessWrites[name] != "" {
			continue
		}
		if f.writes {
			add("%s writes to the tables: only packages apply and tables may", name)
		}
		for _, used := range f.uses {
			if all[used].pkg == "apply" || slices.Contains(entryPoints, used) {
				add("%s calls the command %s: a query must only read", name, used)
			} else if all[used].pkg == "tables" && all.leadsToWrite(used, harmlessWrites) {
				add("%s uses %s, which writes to the tables: only packages apply and tables may", name, used)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(harmlessWrites)) {
		others := maps.Clone(harmlessWrites)
		if delete(others, name); all[name] == nil || !all.leadsToWrite(name, others) {
			add("%s does not write: remove it from harmlessWrites", name)
		}
	}
	return problems
}

func (all registryFunctions) leadsToWrite(name string, except map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(all.reachable([]string{name}, except))), func(n string) bool { return all[n].writes })
}

// reachable returns the functions that the given ones may call, including those. It does not enter the exceptions.
func (all registryFunctions) reachable(queue []string, except map[string]string) map[string]bool {
	reached := map[string]bool{}
	for ; len(queue) > 0; queue = queue[1:] {
		if name := queue[0]; !reached[name] && except[name] == "" {
			reached[name], queue = true, append(queue, all[name].uses...)
		}
	}
	return reached
}

// layerImporter prefers the layers that were checked from their source, so that all layers share their objects.
type layerImporter struct {
	checked  map[string]*types.Package
	compiled types.Importer
}

func (l layerImporter) Import(importPath string) (*types.Package, error) {
	if p := l.checked[importPath]; p != nil {
		return p, nil
	}
	return l.compiled.Import(importPath)
}

// loadRegistry type-checks the layers of the registry, with some code added to the packages that added names.
func loadRegistry(t *testing.T, added map[string]string) registryFunctions {
	t.Helper()
	info := &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Selections: map[*ast.SelectorExpr]*types.Selection{},
		Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{},
	}
	l, bodies := newLoader(t, registryPackages...), map[types.Object]ast.Node{}
	imports := layerImporter{map[string]*types.Package{}, l.importer}
	for _, p := range listPackages(t, append([]string{"-deps"}, registryPackages...)...) { // a package follows those that it imports
		if !isUnder(p.ImportPath, module+"/core/registry") {
			continue
		}
		name := path.Base(p.ImportPath)
		source := fmt.Appendf(nil, "package %s\nimport %q\nvar _ = slices.Clone[[]int]\n%s", name, "slices", added[name])
		files := append(l.parse(t, p), l.parseSource(t, "added.go", source))
		checked, err := (&types.Config{Importer: imports}).Check(p.ImportPath, l.fset, files, info)
		if err != nil {
			t.Fatal(err)
		}
		imports.checked[p.ImportPath] = checked
		for _, file := range files {
			addBodies(bodies, file, info)
		}
	}
	tables := newTableTypes(imports.checked[module+"/core/registry/internal/tables"])
	all := registryFunctions{}
	for object, body := range bodies {
		all[qualifiedName(object)] = &registryFunction{
			pkg: object.Pkg().Name(), exported: object.Exported(), writes: tables.writtenIn(body, info), uses: usesOf(body, info, bodies),
		}
	}
	return all
}

// addBodies collects the functions of a file, and the variables, because their values may contain functions.
func addBodies(bodies map[types.Object]ast.Node, file *ast.File, info *types.Info) {
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			bodies[info.Defs[decl.Name]] = decl
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if value, ok := spec.(*ast.ValueSpec); ok && value.Names[0].Name != "_" {
					if object, ok := info.Defs[value.Names[0]].(*types.Var); ok {
						bodies[object] = value
					}
				}
			}
		}
	}
}

// usesOf lists the functions that a body names. The method of an interface stands for all methods with its name, and a value that is
// passed to a function stands for its method String.
func usesOf(body ast.Node, info *types.Info, bodies map[types.Object]ast.Node) (names []string) {
	add := func(object types.Object) {
		if bodies[object] != nil {
			names = append(names, qualifiedName(object))
		}
	}
	for n := range ast.Preorder(body) {
		switch n := n.(type) {
		case *ast.CallExpr:
			for _, arg := range n.Args {
				method, _, _ := types.LookupFieldOrMethod(info.TypeOf(arg), false, nil, "String")
				add(method)
			}
		case *ast.Ident:
			used, isFunction := info.Uses[n].(*types.Func)
			if !isFunction {
				add(info.Uses[n])
				continue
			}
			add(used.Origin())
			if receiver := used.Signature().Recv(); receiver != nil && types.IsInterface(receiver.Type()) {
				for other := range bodies {
					if other.Name() == used.Name() && strings.Count(qualifiedName(other), ".") == 2 {
						add(other)
					}
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func qualifiedName(object types.Object) string {
	if f, ok := object.(*types.Func); ok && f.Signature().Recv() != nil {
		return object.Pkg().Name() + "." + namedType(f.Signature().Recv().Type()).Name() + "." + object.Name()
	}
	return object.Pkg().Name() + "." + object.Name()
}
