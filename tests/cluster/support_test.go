package cluster_test

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// supportBundle runs omnirelay support-bundle, and returns the files of the archive with its profiles decompressed.
func supportBundle(t *testing.T, args ...string) map[string]string {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(dir, "bundle.tar.gz")
	args = append([]string{"support-bundle", archive, "--timeout", harness.Within(10 * time.Second).String()}, args...)
	if out, code := harness.Output(t, time.Minute, "omnirelay", args...); code != 0 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	if info, err := os.Stat(archive); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the archive: %v, %v", info, err)
	}
	if out, code := harness.Output(t, time.Minute, "omnirelay", args...); code != 1 || !strings.Contains(out, "file exists") {
		t.Errorf("an existing archive: exit code %d: %s", code, out)
	}
	if out, err := exec.Command("tar", "-C", dir, "-xzf", archive).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	files, root := map[string]string{}, filepath.Join(dir, "support-bundle")
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(root, name))
		if strings.HasSuffix(name, ".pprof") {
			content, err = exec.Command("gzip", "-dc", filepath.Join(root, name)).Output()
		} else if strings.HasSuffix(name, ".json") && !json.Valid(content) {
			err = errors.New(name + " is not JSON")
		}
		files[name] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// secretsIn returns the long words of the key files below a directory.
func secretsIn(t *testing.T, dir string) (secrets []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.Contains(entry.Name(), "key") {
			return err
		}
		content, err := os.ReadFile(path)
		secrets = append(secrets, regexp.MustCompile(`[\w+/-]{40,}`).FindAllString(string(content), -1)...)
		return err
	})
	if err != nil || len(secrets) == 0 {
		t.Fatalf("found %d secrets: %v", len(secrets), err)
	}
	return secrets
}

// A support bundle holds no secret.
func TestSupportBundle(t *testing.T) {
	t.Parallel()
	const querySecret, jobError = "hunter2", "code 77"
	const settings = `access: {grants: [{match: "spiffe://cluster-test/member/*", scopes: [billing]}], ` +
		`bearer: {jwks: "https://localhost:0/keys?key=` + querySecret + `"}}` + "\n"
	c := harness.New(t, harness.Options{Gossip: true, Settings: settings})
	secrets := append(secretsIn(t, filepath.Dir(c.ManifestPath())), querySecret, "PRIVATE KEY", jobError)
	own := memberFiles(t, c, "billing")
	if out, code := harness.Output(t, time.Minute, "omnirelay", "run", "--cluster", c.ManifestPath(), "--ttl", "1m", "--scope", "billing", "--once", "v1",
		"--cert", own.Cert, "--key", own.Key, "--", "sh", "-c", "exit 77"); code != 77 {
		t.Fatalf("exit code %d: %s", code, out)
	}
	check := func(when string, want map[string]string, args ...string) {
		t.Helper()
		files := supportBundle(t, append([]string{"--cluster", c.ManifestPath()}, args...)...)
		for name, text := range want {
			if !strings.Contains(files[name], text) {
				t.Errorf("%s: %s lacks %q: %.300q\nmissing:\n%s", when, name, text, files[name], files["missing.txt"])
			}
		}
		for name, content := range files {
			for _, secret := range secrets {
				if strings.Contains(content, secret) {
					t.Errorf("%s: %s has the secret %s", when, name, secret)
				}
			}
		}
	}

	always := map[string]string{
		"status.json": "cluster-test", "settings.json": `"leaseDuration":"2s"`, "metrics.txt": "mesh_leadership_",
		"audit.json": "global-control", "goroutines.txt": "adapters/host", "heap.pprof": "inuse_space",
	}
	want := map[string]string{
		"status.txt": "node-3", "certificates.txt": "node/node-2", "about.json": "admin", "nodes/node-2/cpu.pprof": "cpu",
	}
	for name, text := range always {
		for _, n := range c.Nodes {
			want["nodes/"+n.ID+"/"+name] = text
		}
	}
	check("a healthy cluster", want, "--cpu-profile", "1s")
	check("a failed job", map[string]string{"status.txt": "while it ran v1: (omitted)"}, "--cpu-profile", "0s")

	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	harness.Await(t, 10*time.Second, "the loss of the majority", func() error {
		if _, err := c.Nodes[0].Leaders(); err == nil {
			return errors.New("node-1 still serves")
		}
		return nil
	})
	want = map[string]string{"status.txt": "no answer", "missing.txt": "nodes/node-2/: ", "nodes/node-1/ready.json": "unavailable"}
	for name, text := range always {
		want["nodes/node-1/"+name] = text
	}
	check("without a majority", want, "--cpu-profile", "0s")

	c.Nodes[0].Kill()
	write(t, filepath.Join(c.Nodes[0].DataDir, "halted"), `{"cause": "test", "reason": "written by a test"}`)
	check("with all nodes down", map[string]string{
		"missing.txt": "nodes/node-1/: ", "local/node-1/settings.json": "cluster-test", "local/node-1/halted.json": "written by a test",
		"local/node-1/stored-state.txt": "global-control", "local/node-1/files.txt": "log/", "local/node-2/certificate.txt": "node/node-2",
	}, "--config", c.Nodes[0].Config, "--config", c.Nodes[1].Config)
}
