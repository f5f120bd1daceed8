package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// overlay holds the texts that a build reads instead of some files, by absolute path.
type overlay map[string]string

// write stores the overlay in a directory, and returns the flag for the go command.
func (o overlay) write(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	replace := map[string]string{}
	for path, text := range o {
		replace[path] = filepath.Join(dir, filepath.Base(filepath.Dir(path))+"-"+filepath.Base(path)+".woven")
		if err := os.WriteFile(replace[path], []byte(text), 0o644); err != nil {
			return "", err
		}
	}
	list := filepath.Join(dir, "overlay.json")
	return "-overlay=" + list, writeJSON(list, map[string]any{"Replace": replace})
}

func writeJSON(path string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data, 0o644)
}

// tapEdits make room for testdata/tap.go.
var tapEdits = map[string]string{
	"\ntype Registry struct {":           "\ntype Registry struct { tap tapPosition",
	"\nfunc (g *Registry) Apply(":        "\nfunc (g *Registry) untappedApply(",
	"\nfunc (g *Registry) ApplyMembers(": "\nfunc (g *Registry) untappedApplyMembers(",
	"\nfunc (g *Registry) Snapshot(":     "\nfunc (g *Registry) untappedSnapshot(",
	"\nfunc Restore(":                    "\nfunc untappedRestore(",
}

// tap writes an overlay to dir that makes the registry of a source tree save its entries. It returns the flag for the go command.
func tap(tree, dir string) (string, error) {
	registry, err := filepath.Abs(filepath.Join(tree, "core/registry"))
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile("ci/protocols/testdata/tap.go")
	if err != nil {
		return "", err
	}
	paths, err := filepath.Glob(filepath.Join(registry, "*.go"))
	if err != nil {
		return "", err
	}
	o, edits := overlay{filepath.Join(registry, "tap.go"): string(text)}, 0
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			return "", err
		}
		text := string(data)
		for old, edited := range tapEdits {
			if strings.Contains(text, old) {
				text = strings.Replace(text, old, edited, 1)
				o[path] = text
				edits++
			}
		}
	}
	if edits != len(tapEdits) {
		return "", fmt.Errorf("%s has %d of the %d declarations that tapEdits names; update ci/protocols/overlay.go", registry, edits, len(tapEdits))
	}
	return o.write(dir)
}
