//go:build setup

// Package release_test builds the release archive for this platform and uses it as someone would
// who has no clone of the repository.
package release_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

const (
	version     = "v0.0.0-test"
	maxDownload = 17_000_000 // bytes
)

func TestTheArchiveIsComplete(t *testing.T) {
	dist := t.TempDir()
	t.Setenv("DIST", dist)
	run(t, "../..", "ci/release", version, runtime.GOOS+"/"+runtime.GOARCH)
	checked := run(t, dist, "sha256sum", "--check", "SHA256SUMS")
	for _, suffix := range []string{".tar.gz", "-py3-none-any.whl", ".tgz"} {
		if !strings.Contains(checked, suffix+": OK") {
			t.Errorf("the release has no file that ends in %s:\n%s", suffix, checked)
		}
	}
	for _, pattern := range []string{"omnirelay_leadership-*-py3-none-m*.whl", "omnirelay-leadership-" + runtime.GOOS + "-*.tgz"} {
		found, _ := filepath.Glob(filepath.Join(dist, pattern)) // the patterns are valid
		if len(found) != 1 || !strings.Contains(checked, filepath.Base(found[0])+": OK") {
			t.Fatalf("want one package with the program that matches %s:\n%s", pattern, checked)
		}
		if info, err := os.Stat(found[0]); err != nil {
			t.Error(err)
		} else if info.Size() > maxDownload {
			t.Errorf("%s has %d bytes, want at most %d", info.Name(), info.Size(), maxDownload)
		}
	}
	name := "leadership-" + version + "-" + runtime.GOOS + "-" + runtime.GOARCH
	run(t, dist, "tar", "-xzf", name+".tar.gz")
	root := filepath.Join(dist, name)

	for _, program := range []string{"leaderd", "omnirelay", "simrun"} {
		if out := run(t, root, "./"+program, "--version"); !strings.Contains(out, version) {
			t.Errorf("%s --version prints %q, want %s in it", program, out, version)
		}
	}
	if out := run(t, root, "./simrun", "selftest", "successor-before-ack"); !strings.Contains(out, "plants=1 caught=1 ") {
		t.Errorf("simrun selftest did not catch the injected bug:\n%s", out)
	}
	for _, file := range []string{
		"docs/man/leaderd.1", "docs/man/omnirelay.1", "docs/man/simrun.1", "docs/man/omnirelay-mesh-run.1",
		"docs/reference/grpc.md", "deploy/leaderd.service", "sbom.json",
		"wire/controlpb/leadership_control.proto", "wire/googleapis/google/api/annotations.proto",
	} {
		if _, err := os.Stat(filepath.Join(root, file)); err != nil {
			t.Error(err)
		}
	}
	for _, link := range deadLinks(t, root) {
		t.Errorf("dead link in the archive: %s", link)
	}
}

func TestADeadLinkIsFound(t *testing.T) {
	root := t.TempDir()
	page := "[here](README.md#top), [elsewhere](https://example.com/a.md), \n```go\nroles[name](ctx)\n```\n[gone](docs/gone.md)"
	if err := os.WriteFile(filepath.Join(root, "README.md"), []byte(page), 0o600); err != nil {
		t.Fatal(err)
	}
	if dead := deadLinks(t, root); len(dead) != 1 || dead[0] != "README.md: docs/gone.md" {
		t.Errorf("found %q, want only docs/gone.md", dead)
	}
}

// relativeLink captures the path of a Markdown link that has no URL scheme.
var relativeLink = regexp.MustCompile(`\]\(([^):#\s]+)(?:#[^)]*)?\)`)

var codeBlock = regexp.MustCompile("(?ms)^```.*?^```")

// deadLinks lists the links in the manual under root whose target is missing.
func deadLinks(t *testing.T, root string) (dead []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(root), ".", func(page string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(page) != ".md" || strings.HasPrefix(page, "licences/") {
			return err
		}
		text, err := os.ReadFile(filepath.Join(root, page))
		for _, link := range relativeLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
			if _, missing := os.Stat(filepath.Join(root, filepath.Dir(page), link[1])); missing != nil {
				dead = append(dead, page+": "+link[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return dead
}

func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}
