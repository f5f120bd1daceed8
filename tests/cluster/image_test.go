//go:build image && linux

package cluster_test

import (
	"crypto/rand"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// With each of Docker's builders, the image runs a node on a new volume, under the restrictions of deploy/compose.yaml.
// The test needs a Docker engine on this machine, but no network.
func TestImage(t *testing.T) {
	d := newDeployment(t)
	build := exec.Command("go", "build", "-o", d.dir+"/", "../../cmd/leaderd", "../../cmd/omnirelay")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	d.run("rm leaderd omnirelay")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	d.run("./omnirelay init production leaderd-0=localhost --member billing; mkdir etc; cp -R cluster.json tls etc")
	d.run("cp leaderd-0.yaml etc/leaderd.yaml; chmod -R a+rX etc")
	for builder, buildKit := range map[string]string{"classic": "0", "BuildKit": "1"} {
		t.Run(builder, func(t *testing.T) {
			d := &deployment{t: t, dir: d.dir, env: d.env}
			name := "leaderd-test-" + strings.ToLower(rand.Text())
			d.run("DOCKER_BUILDKIT=" + buildKit + " docker build --no-cache -t " + name + " -f deploy/Containerfile .")
			t.Cleanup(func() { d.run("docker rmi " + name) })
			d.run("docker run -d --name " + name + " --network none --read-only --cap-drop ALL --security-opt no-new-privileges " +
				`-v "$PWD/etc:/etc/leaderd:ro" ` + name)
			t.Cleanup(func() { d.run("docker rm -f -v " + name) })
			harness.Await(t, 10*time.Second, "a healthy node", func() error {
				if d.run("docker inspect -f '{{.State.Running}}' "+name) != "true\n" {
					t.Fatalf("the node has exited: %s", d.run("docker logs "+name+" 2>&1"))
				}
				return exec.Command("docker", "exec", name, "/omnirelay", "status", "--cluster", "/etc/leaderd").Run()
			})
			d.run("docker exec " + name + " /omnirelay support-bundle --config /etc/leaderd/leaderd.yaml - | tar -tz | grep stored-state")
		})
	}
}
