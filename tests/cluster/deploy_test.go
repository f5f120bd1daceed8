package cluster_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// The files of deploy/ make a cluster as docs/deploy.md says, for each way to run them. Only names and paths are of this machine.
func TestDeployed(t *testing.T) {
	t.Parallel()
	page, service, compose, kubernetes := contents(t, "docs/deploy.md"), contents(t, "deploy/leaderd.service"), contents(t, "deploy/compose.yaml"), contents(t, "deploy/kubernetes.yaml")
	for _, way := range []struct {
		name        string
		config      func(i int) string
		environment func(i int) map[string]string
	}{
		{"systemd", func(int) string { return contents(t, "deploy/leaderd.yaml") }, func(i int) map[string]string {
			all := map[string]string{}
			for _, set := range regexp.MustCompile(`(?m)^Environment=(\w+)=(.*)$`).FindAllStringSubmatch(service, -1) {
				all[set[1]] = strings.ReplaceAll(set[2], "%H", fmt.Sprint("leaderd-", i))
			}
			return all
		}},
		{"compose", func(int) string { return contents(t, "deploy/leaderd.yaml") }, func(i int) map[string]string {
			var file struct {
				Services map[string]struct{ Environment map[string]string }
			}
			parse(t, compose, &file)
			return file.Services[fmt.Sprint("leaderd-", i)].Environment
		}},
		{"kubernetes", func(i int) string {
			var names struct{ Data map[string]string }
			parse(t, strings.Split(kubernetes, "\n---\n")[1], &names)
			return names.Data[fmt.Sprintf("leaderd-%d.yaml", i)]
		}, func(i int) map[string]string {
			var nodes struct{ Data map[string]string }
			parse(t, strings.Split(kubernetes, "\n---\n")[1], &nodes)
			var set struct {
				Spec struct {
					Template struct {
						Spec struct {
							Containers []struct {
								Env []struct {
									Name, Value string
									ValueFrom   struct {
										ConfigMapKeyRef struct{ Key string } `yaml:"configMapKeyRef"`
									} `yaml:"valueFrom"`
								}
							}
						}
					}
				}
			}
			parse(t, strings.Split(kubernetes, "\n---\n")[3], &set)
			all := map[string]string{}
			for _, e := range set.Spec.Template.Spec.Containers[0].Env {
				all[e.Name] = strings.ReplaceAll(e.Value, "$(POD)", fmt.Sprint("leaderd-", i)) + nodes.Data[e.ValueFrom.ConfigMapKeyRef.Key]
			}
			return all
		}},
	} {
		t.Run(way.name, func(t *testing.T) {
			dir := t.TempDir()
			run(t, dir, block(t, page, "omnirelay cert ca"))
			here := local(t, dir)
			start := func(i int, settings string) *harness.Process {
				config := filepath.Join(dir, fmt.Sprintf("leaderd-%d.yaml", i))
				write(t, config, here(i, settings))
				cmd := harness.Leaderd("serve", "--config", config)
				cmd.Env = os.Environ()
				for name, value := range way.environment(i) {
					cmd.Env = append(cmd.Env, name+"="+here(i, value))
				}
				return harness.Start(t, cmd)
			}
			var nodes []*harness.Process
			for i := range 3 {
				nodes = append(nodes, start(i, way.config(i)))
			}
			write(t, filepath.Join(dir, "cluster.json"), here(0, block(t, page, `{`)))
			well := func() {
				t.Helper()
				harness.Await(t, 30*time.Second, "a cluster that is well", func() error {
					if out, err := harness.Omnirelay("status", "--cluster", filepath.Join(dir, "cluster.json")).CombinedOutput(); err != nil {
						return fmt.Errorf("%w: %s", err, out)
					}
					return nil
				})
			}
			well()
			run(t, dir, block(t, page, "export OMNIRELAY_CLUSTER"))
			if way.name != "kubernetes" {
				return
			}
			// A pod has lost its volume.
			nodes[1].Kill()
			if err := os.RemoveAll(filepath.Join(dir, "data-1")); err != nil {
				t.Fatal(err)
			}
			if code, err := start(1, way.config(1)).AwaitExit(20 * time.Second); err != nil || code != 3 {
				t.Fatalf("a node that has lost its log ended with %d, %v", code, err)
			}
			kubernetes = strings.ReplaceAll(kubernetes, "{id: leaderd-1,", "{id: leaderd-1b,")
			run(t, dir, "omnirelay cert issue node leaderd-1b --host leaderd-1.leaderd --dir tls --out leaderd-1 --force")
			start(1, regexp.MustCompile("becomes `(.*)`").FindStringSubmatch(page)[1])
			run(t, dir, "export OMNIRELAY_CLUSTER=cluster.json; timeout 30 "+here(1, regexp.MustCompile("`(omnirelay mesh nodes replace .*)`").FindStringSubmatch(page)[1]))
			well()
		})
	}
}

// local replaces the names, ports and paths of the files by those of a test.
func local(t *testing.T, dir string) func(i int, text string) string {
	t.Helper()
	first, err := spawn.FreePorts(9)
	if err != nil {
		t.Fatal(err)
	}
	at := func(i, port int) string { return fmt.Sprintf("127.0.0.1:%d", first+3*i+port-7411) }
	return func(i int, text string) string {
		for port := 7411; port <= 7413; port++ {
			text = strings.ReplaceAll(text, fmt.Sprintf("0.0.0.0:%d", port), at(i, port))
			for other := range 3 {
				text = strings.ReplaceAll(text, fmt.Sprintf("leaderd-%d.leaderd:%d", other, port), at(other, port))
			}
		}
		text = strings.ReplaceAll(text, "/etc/leaderd/tls", filepath.Join(dir, "tls"))
		return strings.ReplaceAll(text, "/var/lib/leaderd", filepath.Join(dir, fmt.Sprintf("data-%d", i)))
	}
}

// block is the fenced block of a page that begins so.
func block(t *testing.T, page, begin string) string {
	t.Helper()
	for i, text := range strings.Split(page, "```") {
		_, text, _ = strings.Cut(text, "\n")
		if i%2 == 1 && strings.HasPrefix(text, begin) {
			return text
		}
	}
	t.Fatalf("no block begins with %q", begin)
	return ""
}

// run has a shell run what the page says, with our omnirelay.
func run(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-e", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(harness.Omnirelay().Path)+":"+os.Getenv("PATH"))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func contents(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("../..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func parse(t *testing.T, text string, into any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), into); err != nil {
		t.Fatal(err)
	}
}
