package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// A toolchain is the go command, as go env describes it.
type toolchain struct{ GOROOT, GOMODCACHE, GOMOD, GOVERSION string }

func findToolchain(ctx context.Context) (g toolchain, err error) {
	out, err := exec.CommandContext(ctx, "go", "env", "-json").Output()
	if err != nil {
		return g, fmt.Errorf("go env: %w", err)
	}
	err = json.Unmarshal(out, &g)
	return g, err
}

// root is the directory of the module.
func (g toolchain) root() string { return filepath.Dir(g.GOMOD) }

func (g toolchain) run(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = g.root()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %s: %w\n%s", args[0], err, out)
	}
	return nil
}

// An overlay is what go build -overlay reads.
type overlay struct {
	Replace map[string]string
	flags   []string // of the build
}

// compile runs go build or go test with an overlay, which it writes to dir.
func (g toolchain) compile(ctx context.Context, dir string, o overlay, verb string, args ...string) error {
	file := filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(o)
	if err = errors.Join(err, os.WriteFile(file, text, 0o600)); err != nil {
		return err
	}
	return g.run(ctx, slices.Concat([]string{verb, "-overlay", file}, o.flags, args)...)
}

// runtimeOverlay writes the changed runtime to dir, or says why this toolchain cannot use it.
func (g toolchain) runtimeOverlay(ctx context.Context, dir string) (overlay, error) {
	if inside, err := filepath.Rel(g.GOMODCACHE, g.GOROOT); err == nil && filepath.IsLocal(inside) {
		return overlay{}, fmt.Errorf("Go allows no overlay for the toolchain that it downloaded to %s; install %s from https://go.dev/dl", g.GOROOT, g.GOVERSION)
	}
	const misfit = "the edits to the runtime do not fit %s; use the release in go.mod, or update tests/swarm/replay/overlay.go: %w"
	source := filepath.Join(g.GOROOT, "src")
	texts, err := editRuntime(os.DirFS(source), edits)
	if err != nil {
		return overlay{}, fmt.Errorf(misfit, g.GOVERSION, err)
	}
	// Go must compile every package again. The flags keep that short, and let all clones share the result.
	o := overlay{map[string]string{}, []string{"-trimpath", "-gcflags=all=-dwarf=false", "-ldflags=-w"}}
	for name, text := range texts {
		file := filepath.Join(dir, strings.ReplaceAll(name, "/", "-"))
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return overlay{}, err
		}
		o.Replace[filepath.Join(source, name)] = file
	}
	if err := g.compile(ctx, dir, o, "build", "runtime"); err != nil {
		return overlay{}, fmt.Errorf(misfit, g.GOVERSION, err)
	}
	return o, nil
}

// weave adds the bugs to an overlay. Each is off unless LEADERSHIP_PLANT names it.
func (g toolchain) weave(ctx context.Context, dir string, o *overlay, bugs []bug) error {
	args := []string{"run", "./sim/plants/weave", "-only", dir}
	for _, b := range bugs {
		args = append(args, b.file)
	}
	if err := g.run(ctx, args...); err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(dir, "overlay.json"))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, o)
}

// build compiles the swarm with some bugs, or with none. The program stays in bin/, so that Go links it only after a change.
func (g toolchain) build(ctx context.Context, bugs []bug, drills bool) (*program, error) {
	dir, err := os.MkdirTemp("", "replay")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	o, unrepeatable := g.runtimeOverlay(ctx, dir)
	name := "swarm.test"
	if len(bugs) > 0 {
		name = "bugs.test"
		if err := g.weave(ctx, dir, &o, bugs); err != nil {
			return nil, err
		}
	}
	if drills { // they need promtool
		name, o.flags = "drill-"+name, append(o.flags, "-tags=setup")
	}
	p := &program{path: filepath.Join(g.root(), "bin", "replay", name), dir: filepath.Join(g.root(), "tests", "swarm"), unrepeatable: unrepeatable}
	return p, g.compile(ctx, dir, o, "test", "-c", "-vet=off", "-o", p.path, "./tests/swarm")
}
