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
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The files of deploy/ make a cluster as docs/operate/deploy.md says, for each way to run them. Only names and paths are of this machine.
func TestDeployed(t *testing.T) {
	t.Parallel()
	page := contents(t, "docs/operate/deploy.md") + contents(t, "docs/operate/helm-certificates.md") + recipesWithLocalProgram(t)
	compose, kubernetes := contents(t, "deploy/compose.yaml"), contents(t, "deploy/kubernetes.yaml")
	for _, way := range []struct {
		name, clusterFile string
		config            func(i int) string // nil: the file from omnirelay init
		environment       func(i int) map[string]string
	}{
		{"systemd", "cluster.json", nil, func(int) map[string]string { return nil }},
		{"compose", "deploy/compose.json", func(int) string { return contents(t, "deploy/leaderd.yaml") }, func(i int) map[string]string {
			var file struct {
				Services map[string]struct{ Environment map[string]string }
			}
			parse(t, compose, &file)
			return file.Services[fmt.Sprint("leaderd-", i)].Environment
		}},
		{"kubernetes", "deploy/port-forward.json", func(i int) string {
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
			d := newDeployment(t)
			d.run(command(t, page, "./omnirelay init production leaderd-0.leaderd "))
			if got := d.read("leaderd-0.yaml"); got != contents(t, "deploy/leaderd.yaml") {
				t.Errorf("deploy/leaderd.yaml differs from what omnirelay init writes:\n%s", got)
			}
			if way.config == nil {
				way.config = func(i int) string { return d.read(fmt.Sprintf("leaderd-%d.yaml", i)) }
			}
			start := func(i int, settings string) *harness.Process { return d.start(i, settings, way.environment(i)) }
			var nodes []*harness.Process
			for i := range 3 {
				nodes = append(nodes, start(i, way.config(i)))
			}
			d.elect(page, way.clusterFile)
			if way.name == "systemd" { // the shell has none of the unit's environment
				maintenance := strings.NewReplacer("sudo -u leaderd ", "", "/etc/leaderd/leaderd.yaml", "running-0.yaml")
				d.run(maintenance.Replace(block(t, page, "sudo -u leaderd")))
				d.run("MESH_LEADERSHIP__DATADIR=restored " + maintenance.Replace(command(t, contents(t, "docs/operate/backup.md"), "sudo -u leaderd leaderd restore --config /etc/leaderd/leaderd.yaml - <")))
			}
			if way.name != "kubernetes" {
				return
			}
			// A pod has lost its volume.
			nodes[1].Kill()
			if err := os.RemoveAll(filepath.Join(d.dir, "data-1")); err != nil {
				t.Fatal(err)
			}
			if code, err := start(1, way.config(1)).AwaitExit(20 * time.Second); err != nil || code != 3 {
				t.Fatalf("a node that has lost its log ended with %d, %v", code, err)
			}
			kubernetes = strings.ReplaceAll(kubernetes, "{id: leaderd-1,", "{id: leaderd-1b,")
			d.run("domain=leaderd\n" + block(t, page, "pod=leaderd-1 "))
			start(1, regexp.MustCompile("becomes `(.*)`").FindStringSubmatch(page)[1])
			d.replaceNode(page)
		})
	}
}

// recipesWithLocalProgram returns docs/operate/helm.md as it applies to a release whose pods have no administrator's certificate.
func recipesWithLocalProgram(t *testing.T) string {
	return strings.ReplaceAll(contents(t, "docs/operate/helm.md"), "kubectl exec leaderd-0 -- /omnirelay", "./omnirelay")
}

// deployment is a directory in which the commands of docs/operate/deploy.md run, with three nodes on loopback.
type deployment struct {
	t         *testing.T
	dir       string
	firstPort int
	env       []string
}

func newDeployment(t *testing.T) *deployment {
	t.Helper()
	d := &deployment{t: t, dir: t.TempDir()}
	var err error
	if d.firstPort, err = spawn.FreePorts(9); err != nil {
		t.Fatal(err)
	}
	programs := filepath.Dir(harness.Omnirelay().Path)
	d.env = append(os.Environ(), "PATH="+programs+":"+os.Getenv("PATH"))
	if err := os.CopyFS(filepath.Join(d.dir, "deploy"), os.DirFS("../../deploy")); err != nil {
		t.Fatal(err)
	}
	d.run("ln -s '" + programs + "/leaderd' '" + programs + "/omnirelay' .")
	return d
}

// local replaces the names, ports and paths in a file of node i by those of the test.
func (d *deployment) local(i int, text string) string {
	at := func(i, port int) string { return fmt.Sprintf("127.0.0.1:%d", d.firstPort+3*i+port-7411) }
	var pairs []string
	for port := 7411; port <= 7413; port++ {
		pairs = append(pairs, fmt.Sprintf("0.0.0.0:%d", port), at(i, port))
		for other := range 3 {
			pairs = append(pairs, fmt.Sprintf("leaderd-%d.leaderd:%d", other, port), at(other, port),
				fmt.Sprintf("127.0.0.1:%d", port+10*other), at(other, port))
		}
	}
	pairs = append(pairs, "/var/lib/leaderd", filepath.Join(d.dir, fmt.Sprintf("data-%d", i)), "/etc/leaderd", d.dir)
	return strings.NewReplacer(pairs...).Replace(text)
}

func (d *deployment) start(i int, settings string, environment map[string]string) *harness.Process {
	d.t.Helper()
	config := filepath.Join(d.dir, fmt.Sprintf("running-%d.yaml", i))
	write(d.t, config, d.local(i, settings))
	cmd := harness.Leaderd("serve", "--config", config)
	cmd.Env = os.Environ()
	for name, value := range environment {
		cmd.Env = append(cmd.Env, name+"="+d.local(i, value))
	}
	log, err := os.CreateTemp(d.dir, "log")
	if err != nil {
		d.t.Fatal(err)
	}
	defer log.Close()
	cmd.Stderr = log
	d.t.Cleanup(func() {
		if d.t.Failed() {
			d.t.Logf("node %d logged:\n%.4000s", i, d.read(filepath.Base(log.Name())))
		}
	})
	return harness.Start(d.t, cmd)
}

// elect elects the page's first leader through a cluster file.
func (d *deployment) elect(page, clusterFile string) {
	d.t.Helper()
	for _, name := range []string{"cluster.json", "deploy/compose.json", "deploy/port-forward.json"} {
		write(d.t, filepath.Join(d.dir, name), d.local(0, d.read(name)))
	}
	d.awaitHealth()
	export := command(d.t, page, "export OMNIRELAY_CLUSTER="+clusterFile)
	if out := d.run(export + command(d.t, page, "./omnirelay run")); !strings.Contains(out, "elected\n") {
		d.t.Errorf("the command did not run: %s", out)
	}
	d.run(export + regexp.MustCompile("`(./omnirelay mesh scopes retire .*?)`").FindStringSubmatch(page)[1])
}

func (d *deployment) replaceNode(page string) {
	d.t.Helper()
	replace := strings.ReplaceAll(command(d.t, page, "./omnirelay mesh nodes replace"), "$host", "leaderd-1.leaderd")
	d.run("export OMNIRELAY_CLUSTER=cluster.json; timeout 300 " + d.local(1, replace))
	d.awaitHealth()
}

func (d *deployment) awaitHealth() {
	d.t.Helper()
	harness.Await(d.t, 30*time.Second, "a healthy cluster", func() error {
		if out, err := harness.Omnirelay("status", "--cluster", d.dir).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// run runs a shell script and returns its standard output.
func (d *deployment) run(script string) string {
	d.t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("sh", "-e", "-c", script)
	cmd.Dir, cmd.Env, cmd.Stderr = d.dir, d.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		d.t.Fatalf("%s: %v: %s%s", script, err, out, &stderr)
	}
	return string(out)
}

func (d *deployment) read(name string) string {
	d.t.Helper()
	data, err := os.ReadFile(filepath.Join(d.dir, name))
	if err != nil {
		d.t.Fatal(err)
	}
	return string(data)
}

// command returns the first command of a page that begins so, with its continuation lines.
func command(t *testing.T, page, begin string) string {
	t.Helper()
	found := regexp.MustCompile(`(?m)^ *(` + regexp.QuoteMeta(begin) + `(.*\\\n)*.*\n)`).FindStringSubmatch(page)
	if found == nil {
		t.Fatalf("no command begins with %q", begin)
	}
	return found[1]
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
