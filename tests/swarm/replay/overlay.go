package main

import (
	_ "embed"
	"fmt"
	"io/fs"
	"strings"
)

var (
	//go:embed runtime.go.txt
	runtimeAdditions string
	//go:embed maps.go.txt
	mapsAdditions string
)

// An edit replaces a text in the files of Go's source that match a pattern.
type edit struct{ files, old, new string }

// edits remove each source of chance from Go 1.26.
var edits = []edit{
	// Hash functions have fixed keys.
	{"runtime/rand.go", "globalRand.state.Init(*seed)", "globalRand.state.Init([32]byte{})"},

	// The seed decides math/rand, the order of maps, the choices of select, and the order of timers that are due together.
	{"runtime/synctest.go", "gp.bubble = bubble\n", "replayStart(); gp.bubble = bubble\n"},
	{"runtime/rand.go", "func rand() uint64 {", "func rand() uint64 { return replayRand();"},
	{"runtime/rand.go", "mp.cheaprand = rand()", "mp.cheaprand = bootstrapRand()"}, // a new thread draws nothing
	{"runtime/select.go", "cheaprandn(", "randn("},
	{"runtime/time.go", "cheaprand()", "rand32()"},

	// The order of a map does not depend on addresses. Package context and gRPC have such maps too.
	{"internal/runtime/maps/*.go", "typ.Hasher(", "replayHash(typ, "},
	{"runtime/alg.go", "h uintptr) uintptr {\n\tif t.TFlag&abi.TFlagRegularMemory != 0 {",
		"h uintptr) uintptr { switch t.Kind() { case abi.Pointer, abi.Chan, abi.UnsafePointer: return replayPointerHash(p, h) }\n" +
			"\tif t.TFlag&abi.TFlagRegularMemory != 0 && !t.Pointers() {"},

	// Nor does the order in which select visits its channels, and so starts their timers.
	{"runtime/chan.go", "\tlock mutex\n", "\tlock mutex; number uintptr\n"},
	{"runtime/chan.go", "c.dataqsiz = uint(size)", "c.dataqsiz = uint(size); replayChannels++; c.number = replayChannels"},
	{"runtime/select.go", "sortkey() uintptr {", "sortkey() uintptr { return c.number;"},

	// Real time decides nothing. A goroutine keeps the CPU until it blocks, also in a system call, and no mutex starves.
	{"runtime/proc.go", "if retake(now) != 0 {", "if false {"},
	{"runtime/sema.go", "func internal_sync_nanotime() int64 {", "func internal_sync_nanotime() int64 { return 1;"},

	// Without garbage collection all memory is new, and huge pages save most of its page faults.
	{"runtime/mem.go", "sysMapOS(v, n, vmaName)", "sysMapOS(v, n, vmaName); sysHugePage(v, n)"},
}

// editRuntime returns the files that replace or join those of Go's source.
func editRuntime(source fs.FS, edits []edit) (map[string]string, error) {
	texts := map[string]string{"runtime/replay.go": runtimeAdditions, "internal/runtime/maps/replay.go": mapsAdditions}
	for _, e := range edits {
		if err := e.apply(source, texts); err != nil {
			return nil, err
		}
	}
	return texts, nil
}

func (e edit) apply(source fs.FS, texts map[string]string) error {
	names, err := fs.Glob(source, e.files)
	if err != nil {
		return err
	}
	found := false
	for _, name := range names {
		text, edited := texts[name]
		if !edited {
			original, err := fs.ReadFile(source, name)
			if err != nil {
				return err
			}
			text = string(original)
		}
		if strings.Contains(text, e.old) {
			texts[name], found = strings.ReplaceAll(text, e.old, e.new), true
		}
	}
	if !found {
		return fmt.Errorf("%s does not contain %q", e.files, e.old)
	}
	return nil
}
