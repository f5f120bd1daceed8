package cluster_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// TestPagesWorkWhenPasted runs the programs of the manual, exactly as they are printed, on the cluster of `make run`.
// members.md needs curl and kubernetes.md client-go: see TestTheStoryOfTheManual, and tests/kubernetes.
func TestPagesWorkWhenPasted(t *testing.T) {
	printed := func(page, language string, texts ...string) string {
		return harness.PrintedWith(t, "../../"+page, language, texts...)
	}
	const file = "examples/orders/main.go"
	if shown := printed("docs/build/shards.md", "go"); shown != contents(t, file) {
		t.Errorf("the manual's copy of %s differs from the file:\n%s", file, shown)
	}
	programs, home := map[string]string{}, t.TempDir()
	for _, page := range []string{"sdk", "shards", "fencing"} {
		programs[page] = harness.Compile(t, printed("docs/build/"+page+".md", "go"))
	}
	programs["routing"] = harness.Compile(t, printed("docs/build/routing.md", "go"))
	if err := os.Symlink(filepath.Dir(harness.Omnirelay().Path), filepath.Join(home, "bin")); err != nil {
		t.Fatal(err)
	}
	harness.StartDevOf(t, home)

	t.Run("the SDK's program leads, and a second takes over", func(t *testing.T) {
		first := harness.StartOfUser(t, home, programs["sdk"])
		first.Awaits("leading billing/eu under fence")
		second := harness.StartOfUser(t, home, programs["sdk"])
		second.Awaits("waiting to lead", fmt.Sprintf("member-1, as process %d on ", first.PID()), "it since")
		first.Kill()
		second.Awaits("leading billing/eu under fence")
	})
	t.Run("routing", func(t *testing.T) {
		first := harness.StartOfUser(t, home, programs["routing"])
		first.Awaits("hello from")
		harness.StartOfUser(t, home, "sh", "-c", "bin/omnirelay mesh leaders status -o wide").Awaits("greeter", "127.0.0.1:")
		second := harness.StartOfUser(t, home, programs["routing"])
		second.Awaits(fmt.Sprint("hello from process ", first.PID()))
		first.Kill()
		second.Awaits(fmt.Sprint("hello from process ", second.PID()))
	})
	t.Run("shards", func(t *testing.T) {
		url := harness.StartOfUser(t, home, programs["shards"]).Awaits("curl")[3]
		harness.StartOfUser(t, home, programs["shards"])
		owners, customer := map[string]bool{}, 0
		harness.Await(t, 20*time.Second, "both processes numbering orders", func() error {
			customer++
			answer, err := http.Post(fmt.Sprint(url, customer), "", nil)
			if err != nil {
				return err
			}
			defer answer.Body.Close()
			text, _ := io.ReadAll(answer.Body)
			if _, owner, _ := strings.Cut(string(text), " by "); answer.StatusCode == http.StatusOK {
				owners[owner] = true
			}
			if len(owners) < 2 {
				return fmt.Errorf("the last answer is %q", text)
			}
			return nil
		})
	})
	harness.StartOfUser(t, home, programs["fencing"]).Awaits("refused: stale leader", "fence 7")
	for _, page := range []string{"README.md", "docs/build/mesh-run.md", "docs/start/install.md"} {
		line, _, _ := strings.Cut(printed(page, "sh", " under fence "), " &\n") // in the foreground, it ends with the test
		harness.StartOfUser(t, home, "sh", "-c", "exec "+line).Awaits(" under fence ")
	}
}
