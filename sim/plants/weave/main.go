// Command weave writes copies of source files with planted bugs in them, each to be turned on
// by its name.
//
//	go run ./sim/plants/weave [-only] DIR [FILE.plant...]
//
// writes them to DIR; go build and go test use them instead of the tree's files with -overlay
// DIR/overlay.json. They hold the plants of the tree and those of the named files, or with -only
// just the latter.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/sim/plants"
)

func main() {
	only := flag.Bool("only", false, "leave out the plants of sim/plants")
	if flag.Parse(); flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: weave [-only] DIR [FILE.plant...]")
		os.Exit(64)
	}
	if err := weave(flag.Arg(0), flag.Args()[1:], *only); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// wovenFile tells package plants that this is a build with plants.
const wovenFile = "package plants\n\nfunc init() { woven = true }\n"

func weave(dir string, own []string, only bool) error {
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	all, err := plants.All()
	if err != nil {
		return err
	}
	if only {
		all = nil
	}
	o := overlay{root: root, dir: dir, Replace: map[string]string{}}
	for _, file := range own {
		p, err := o.take(file, !only)
		if err != nil {
			return err
		}
		all = append(slices.DeleteFunc(all, func(a plants.Plant) bool { return a.Name == p.Name }), p)
	}
	return o.plant(all)
}

func moduleRoot() (string, error) {
	mod, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", err
	}
	return filepath.Dir(strings.TrimSpace(string(mod))), nil
}

// overlay is what go build reads instead of the tree's files.
type overlay struct {
	root, dir string
	Replace   map[string]string
}

// take reads a plant's file. If it is to be listed, [plants.All] returns it in the new build.
func (o *overlay) take(file string, listed bool) (plants.Plant, error) {
	file, err := filepath.Abs(file)
	if err != nil {
		return plants.Plant{}, err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return plants.Plant{}, err
	}
	if filepath.Ext(file) != ".plant" {
		return plants.Plant{}, fmt.Errorf("%s: want a file named NAME.plant", file)
	}
	if listed {
		if err := o.add(filepath.Join("sim/plants", filepath.Base(file)), string(text)); err != nil {
			return plants.Plant{}, err
		}
	}
	return plants.Parse(file, string(text))
}

// add writes a file that replaces one of the tree. Its name ends differently, so that no tool
// takes it for a package of the module.
func (o *overlay) add(file, text string) error {
	to := filepath.Join(o.dir, file+".woven")
	o.Replace[filepath.Join(o.root, file)] = to
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, []byte(text), 0o644)
}

// plant writes every file that a plant changes, and overlay.json, which lists them.
func (o *overlay) plant(all []plants.Plant) error {
	changed := map[string]string{} // by file: a plant that does it
	for i := range all {
		for _, h := range all[i].Hunks {
			changed[h.File] = all[i].File
		}
	}
	var problems []error
	for _, file := range slices.Sorted(maps.Keys(changed)) {
		src, err := os.ReadFile(filepath.Join(o.root, file))
		if err != nil {
			problems = append(problems, fmt.Errorf("%s: %w", changed[file], err))
			continue
		}
		text, err := sow(o.root, file, string(src), all)
		problems = append(problems, err, o.add(file, text))
	}
	if err := errors.Join(append(problems, o.add("sim/plants/woven.go", wovenFile))...); err != nil {
		return err
	}
	list, err := json.MarshalIndent(o, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(o.dir, "overlay.json"), list, 0o644)
}
