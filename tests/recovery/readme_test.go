//go:build setup

package recovery_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// readmeProgram surrounds the README's lines of Go.
const readmeProgram = `package main
import (
	"context"
	"os"
	"time"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
)
func backup(context.Context, client.Token) error { println("backed up"); return nil }
func main() {
	ctx := context.Background()
	%s
	if !ran || err != nil { panic(err) }
}`

// The tests of the Python and Node.js packages run the other two samples.
func TestTheJobsOfTheReadme(t *testing.T) {
	t.Parallel()
	d, home := newDirectStore(t, storeserver.Postgres), t.TempDir()
	must(t, os.WriteFile(filepath.Join(home, "backup"), []byte("#!/bin/sh\necho backed up\n"), 0o700))
	printed := func(language string) string {
		return strings.ReplaceAll(harness.PrintedWith(t, "../../README.md", language, "DATABASE_URL"), "nightly", language)
	}
	for _, line := range []string{printed("sh"), harness.Compile(t, fmt.Sprintf(readmeProgram, printed("go")))} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
		cmd.Dir = home
		cmd.Env = append(os.Environ(), "DATABASE_URL="+d.url, "PATH="+filepath.Dir(harness.Omnirelay().Path)+":"+os.Getenv("PATH"))
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "backed up\n") {
			t.Errorf("%s: %v\n%s", line, err, out)
		}
	}
}
