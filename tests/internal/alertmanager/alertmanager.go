// Package alertmanager starts the Alertmanager that ci/setup installs, for tests of the
// shipped configuration.
package alertmanager

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// Start runs an Alertmanager on loopback until the test ends, and returns the URL of its alerts. It uses a copy of a configuration
// file in which the receiver pager has an integration, given as one line of YAML, and in which groups wait for 2 s instead of 30 s.
func Start(t *testing.T, configFile, integration string) (api string) {
	t.Helper()
	check := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	check(os.CopyFS(dir, os.DirFS(filepath.Dir(configFile))))
	text, err := os.ReadFile(configFile)
	check(err)
	config := strings.NewReplacer(": 30s\n", ": 2s\n", "  - name: pager\n", "  - name: pager\n    "+integration+"\n").Replace(string(text))
	check(os.WriteFile(filepath.Join(dir, "test.yml"), []byte(config), 0o600))
	log, err := os.Create(filepath.Join(dir, "log"))
	check(err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), "prometheus-alertmanager", "--config.file="+filepath.Join(dir, "test.yml"),
		"--storage.path="+dir, "--web.listen-address=127.0.0.1:0", "--cluster.listen-address=")
	cmd.Stdout, cmd.Stderr = log, log
	check(cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	listening := regexp.MustCompile(`msg="Listening on" address=(\S+)`)
	poll.Until(t, "Alertmanager listening", func() bool {
		text, err := os.ReadFile(log.Name())
		check(err)
		if at := listening.FindSubmatch(text); at != nil {
			api = "http://" + string(at[1]) + "/api/v2/alerts"
		}
		return api != ""
	})
	return api
}
