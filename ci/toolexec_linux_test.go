package ci_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// fakeLinker prints a word, and writes its build id as the program.
const fakeLinker = "#!/bin/sh\nprintf linked\nprintf %s \"$3\" >\"$2\"\n"

func TestFourProgramsOfEachPackageAreKept(t *testing.T) {
	dir := t.TempDir()
	linker, program := filepath.Join(dir, "link"), filepath.Join(dir, "program")
	if err := os.WriteFile(linker, []byte(fakeLinker), 0o700); err != nil {
		t.Fatal(err)
	}
	links := func(importPath string, id int) bool {
		t.Helper()
		buildID := fmt.Sprintf("-buildid=%d/rest", id)
		cmd := exec.CommandContext(t.Context(), "./toolexec", linker, "-o", program, buildID)
		cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+dir, "TOOLEXEC_IMPORTPATH="+importPath)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("program %d of %s: %v\n%s", id, importPath, err, out)
		}
		if got, err := os.ReadFile(program); err != nil || string(got) != buildID {
			t.Fatalf("program %d of %s is %q, %v", id, importPath, got, err)
		}
		return string(out) == "linked"
	}

	links("tool/nested.test", 0)
	for id := 1; id <= 6; id++ {
		if !links("tool", id) {
			t.Errorf("the new program %d was not linked", id)
		}
	}
	if links("tool", 6) || links("tool/nested.test", 0) {
		t.Error("the newest program of a package was linked again")
	}
	if kept, err := filepath.Glob(filepath.Join(dir, "leadership-ci/linked/tool/id-*")); err != nil || len(kept) != 4 {
		t.Errorf("kept %q, %v; want four programs", kept, err)
	}
}
