package ci_test

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// manualIndex is the page from which a reader must be able to reach every other.
const manualIndex = "docs/README.md"

var (
	codeBlock    = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan     = regexp.MustCompile("`[^`\n]*`")
	inlineLink   = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)`)
	externalLink = regexp.MustCompile(`^[a-z]+:`)
	headingLine  = regexp.MustCompile(`(?m)^#+ +(.*\S)`)
	pagePath     = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
	notInAnchor  = regexp.MustCompile(`[^\pL\pN _-]`)
)

func TestManualLinks(t *testing.T) {
	for _, problem := range linkProblems(t, os.DirFS("..")) {
		t.Error(problem)
	}
}

func TestManualLinksAreChecked(t *testing.T) {
	tree := fstest.MapFS{
		manualIndex: {Data: []byte("# Index\n[a](a.md#the-run-call) [b](a.md#notes-1) [c](#index) [d](sub) [e](https://example.com/x.md)\n" +
			"[f](gone.md) [g](a.md#comment) [h](#gone) `[i](code.md)`\n")},
		"docs/a.md":          {Data: []byte("## The `Run` call?\n## Notes\n## Notes\n```\n# comment\n[j](code.md)\n```\n")},
		"docs/sub/README.md": {Data: []byte("[k](../a.md)\n")},
		"docs/orphan.md":     {Data: []byte("[l](orphan.md)\n")},
	}
	want := []string{
		"docs/README.md links to gone.md, which does not exist",
		"docs/README.md links to a.md#comment, but docs/a.md has no such heading",
		"docs/README.md links to #gone, but docs/README.md has no such heading",
		"docs/orphan.md cannot be reached from docs/README.md",
	}
	if got := linkProblems(t, tree); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Help texts, errors, comments, scripts and alert rules name pages by their path from the root of the repository.
func TestPagesNamedInOtherFiles(t *testing.T) {
	for _, problem := range pathProblems(t, os.DirFS("..")) {
		t.Error(problem)
	}
	tree := fstest.MapFS{
		manualIndex: {Data: []byte("# Index\n")},
		"rules.yml": {Data: []byte("docs/README.md#index, docs/README.md#gone and docs/gone.md.")},
	}
	want := []string{"rules.yml names docs/README.md#gone, which does not exist", "rules.yml names docs/gone.md, which does not exist"}
	if got := pathProblems(t, tree); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The manual calls releases by their version numbers. Only one table maps those to commits.
func TestManualNamesReleasesByVersion(t *testing.T) {
	const table = "docs/reference/compatibility.md"
	pages := markdownPages(t, os.DirFS(".."))
	releases := regexp.MustCompile("(?m)^\\| [0-9.]+ \\| `([0-9a-f]{7})` ").FindAllStringSubmatch(pages[table], -1)
	if len(releases) < 3 {
		t.Fatalf("found only %d releases in %s; has the format of its table changed?", len(releases), table)
	}
	for _, release := range releases {
		commit := regexp.MustCompile(`\b` + release[1] + `\b`) // not the prefix of the tables that an import renames
		for name, text := range pages {
			if name != table && commit.MatchString(text) {
				t.Errorf("%s names the commit %s; use the release's version number", name, release[1])
			}
		}
	}
}

// pathProblems lists the paths of pages that lead nowhere. It leaves out tests, which fail if a page that they read is missing.
func pathProblems(t *testing.T, tree fs.FS) (problems []string) {
	t.Helper()
	pages := markdownPages(t, tree)
	eachFile(t, tree, func(name string) bool { return !strings.HasSuffix(name, "_test.go") }, func(name, text string) {
		if !strings.Contains(text, "docs/") {
			return
		}
		for _, address := range pagePath.FindAllString(text, -1) {
			if !exists(pages, address) {
				problems = append(problems, fmt.Sprintf("%s names %s, which does not exist", name, address))
			}
		}
	})
	return problems
}

// exists reports whether an address such as docs/a.md#notes leads to a page, and to a heading if it names one.
func exists(pages map[string]string, address string) bool {
	page, anchor, _ := strings.Cut(address, "#")
	return pages[page] != "" && (anchor == "" || slices.Contains(headingAnchors(pages[page]), anchor))
}

// linkProblems lists the relative links that lead nowhere, and the pages that the index does not lead to.
func linkProblems(t *testing.T, tree fs.FS) (problems []string) {
	t.Helper()
	pages := markdownPages(t, tree)
	names := slices.Sorted(maps.Keys(pages))
	linksTo := map[string][]string{}
	for _, name := range names {
		for _, match := range inlineLink.FindAllStringSubmatch(codeSpan.ReplaceAllString(pages[name], ""), -1) {
			link := match[1]
			if externalLink.MatchString(link) {
				continue
			}
			target, anchor, _ := strings.Cut(link, "#")
			if target == "" {
				target = path.Base(name)
			}
			target = path.Join(path.Dir(name), target)
			info, err := fs.Stat(tree, target)
			if err != nil {
				problems = append(problems, fmt.Sprintf("%s links to %s, which does not exist", name, link))
				continue
			}
			if info.IsDir() {
				target = path.Join(target, "README.md")
			}
			if anchor != "" && !slices.Contains(headingAnchors(pages[target]), anchor) {
				problems = append(problems, fmt.Sprintf("%s links to %s, but %s has no such heading", name, link, target))
			}
			linksTo[name] = append(linksTo[name], target)
		}
	}
	reached := []string{manualIndex}
	for i := 0; i < len(reached); i++ {
		for _, target := range linksTo[reached[i]] {
			if !slices.Contains(reached, target) {
				reached = append(reached, target)
			}
		}
	}
	for _, name := range names {
		if !slices.Contains(reached, name) {
			problems = append(problems, fmt.Sprintf("%s cannot be reached from %s", name, manualIndex))
		}
	}
	return problems
}

// markdownPages returns the text of every page by its path, without code blocks.
func markdownPages(t *testing.T, tree fs.FS) map[string]string {
	t.Helper()
	pages := map[string]string{}
	eachFile(t, tree, func(name string) bool { return path.Ext(name) == ".md" }, func(name, text string) {
		pages[name] = codeBlock.ReplaceAllString(text, "")
	})
	if pages[manualIndex] == "" {
		t.Fatalf("%s is missing or empty", manualIndex)
	}
	return pages
}

// eachFile visits the wanted files, except those in hidden directories, build output and test data.
func eachFile(t *testing.T, tree fs.FS, wanted func(name string) bool, visit func(name, text string)) {
	t.Helper()
	skipped := []string{"bin", "dist", "testdata", "node_modules", "__pycache__"}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (entry.Name()[0] == '.' || slices.Contains(skipped, entry.Name())):
			return fs.SkipDir
		case !entry.Type().IsRegular() || !wanted(name):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		visit(name, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// headingAnchors returns the anchors that GitHub gives to the headings of a page.
func headingAnchors(page string) (anchors []string) {
	seen := map[string]int{}
	for _, heading := range headingLine.FindAllStringSubmatch(page, -1) {
		text := strings.ToLower(inlineLink.ReplaceAllString(heading[1], ""))
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(text, ""), " ", "-")
		repeats := seen[anchor]
		seen[anchor]++
		if repeats > 0 {
			anchor = fmt.Sprintf("%s-%d", anchor, repeats)
		}
		anchors = append(anchors, anchor)
	}
	return anchors
}
