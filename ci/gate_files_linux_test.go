package ci_test

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// testFile is a _test.go file of any module in the repository.
type testFile struct {
	path, module string // relative to the root
	header       string // the text up to the package's name, which holds the build constraint
	tests        []testFunc
}

type testFunc struct {
	name string
	long bool // it skips itself with -short
}

var (
	testName       = regexp.MustCompile(`^(Test|Fuzz|Example)`)
	skippedInShort = regexp.MustCompile(`(?m)^\tif testing\.Short\(\) \{\s*\w+\.Skip`)
)

// testFiles returns the test files in the directories that the go command reads.
func testFiles(t *testing.T) (files []testFile) {
	t.Helper()
	root := os.DirFS("..")
	noError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (entry.Name() == "testdata" || entry.Name()[0] == '.' || name == "bin"):
			return fs.SkipDir
		case entry.Name() == "node_modules" && entry.IsDir():
			return fs.SkipDir
		case strings.HasSuffix(name, "_test.go"):
			source, err := fs.ReadFile(root, name)
			noError(t, err)
			files = append(files, parseTestFile(t, name, string(source)))
		}
		return nil
	}))
	return files
}

func parseTestFile(t *testing.T, name, source string) testFile {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
	noError(t, err)
	text := func(from, to token.Pos) string { return source[from-parsed.FileStart : to-parsed.FileStart] }
	file := testFile{path: name, module: moduleOf(path.Dir(name)), header: text(parsed.FileStart, parsed.Name.End())}
	for _, decl := range parsed.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && testName.MatchString(f.Name.Name) && f.Name.Name != "TestMain" {
			file.tests = append(file.tests, testFunc{name: f.Name.Name, long: skippedInShort.MatchString(text(f.Pos(), f.End()))})
		}
	}
	return file
}

// matches reports whether the file is built with the tags on the gate's platform.
func (f testFile) matches(tags ...string) bool {
	context := build.Default
	context.GOARCH, context.BuildTags = "amd64", tags
	context.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(f.header)), nil }
	ok, err := context.MatchFile(path.Split(f.path))
	return ok && err == nil
}

// moduleOf returns the nearest directory at or above dir that has a go.mod.
func moduleOf(dir string) string {
	for ; dir != "."; dir = path.Dir(dir) {
		if _, err := os.Stat(path.Join("..", dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}
