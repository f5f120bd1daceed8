package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/sim/plants"
)

const tree = `package lamp

type lamp struct {
	on bool
}

func (l *lamp) press() {
	l.on = !l.on
	l.click()
}

func (l *lamp) lit() bool { return l.on }

func (l *lamp) click() {
	l.on = !l.on
}
`

const woven = `package lamp; import "github.com/omnirelay/leadership/sim/plants"

type lamp struct {
	broken bool
//line /src/lamp.go:4
	on bool
}

func (l *lamp) press() {
if plants.On == "dark" { {
//line /src/lamp.go:7

//line /src/dark.plant:8
	l.broken = true
//line /src/lamp.go:9
	l.click()
}
return }
//line /src/lamp.go:7

	l.on = !l.on
	l.click()
}

func (l *lamp) lit() bool {
if plants.On == "dark" { {
//line /src/lamp.go:12
//line /src/dark.plant:12
 return false }
//line /src/lamp.go:13
}
//line /src/lamp.go:12
 return l.on }

func (l *lamp) click() {
	l.on = !l.on
}

var _ = plants.On
`

// sown adds a plant to the tree above.
func sown(t *testing.T, diff string) (string, error) {
	t.Helper()
	p, err := plants.Parse("dark.plant", "It stays dark.\n\n--- lamp.go\n"+diff)
	if err != nil {
		return "", err
	}
	return sow("/src", "lamp.go", tree, []plants.Plant{p})
}

func TestAPlantIsACopyOfItsFunctions(t *testing.T) {
	text, err := sown(t, " type lamp struct {\n+\tbroken bool\n\n-\tl.on = !l.on\n+\tl.broken = true\n \tl.click()\n\n-func (l *lamp) lit() bool { return l.on }\n+func (l *lamp) lit() bool { return false }\n")
	if err != nil {
		t.Fatal(err)
	}
	if text != woven {
		t.Errorf("got\n%s\nwant\n%s", text, woven)
	}
}

func TestAPlantThatDoesNotFitIsRefused(t *testing.T) {
	for diff, want := range map[string]string{
		"-\tl.off()\n":      "dark.plant:4: its old lines stand no more in lamp.go",
		"-\tl.on = !l.on\n": "dark.plant:4: its old lines stand 2 times in lamp.go",
		"+\tl.on = false\n": "names none beside them",
		"-\ton bool\n":      "outside of the bodies of functions",
		"-func (l *lamp) press() {\n+func press() {\n": "outside of the bodies of functions",
		"\tl.on = !l.on\n": "dark.plant:4: \"\\tl.on = !l.on\" begins neither",
		"":                 "it changes nothing",
		"-\tl.click()\n\n-\tl.on = !l.on\n \tl.click()\n": "from top to bottom",
	} {
		if _, err := sown(t, diff); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", diff, err, want)
		}
	}
}

// A plant names a test of core if the simulator does not catch it, or if a story was written
// for it. The test passes without the plant and fails with it.
func TestCoresTestsCatchTheirPlants(t *testing.T) {
	dir := t.TempDir()
	if err := weave(dir, nil, false); err != nil {
		t.Fatal(err)
	}
	packages := []string{"../../../core/replica", "../../../core/log/external", "../../../core/log/direct", "../../../core/registry"}
	args := []string{"test", "-c", "-vet=off", "-overlay", filepath.Join(dir, "overlay.json"), "-o", dir + "/"}
	if out, err := exec.Command("go", append(args, packages...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	all, err := plants.All()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		if p.Test == "" {
			continue
		}
		for _, on := range []string{"", p.Name} {
			var out []byte
			for _, pkg := range packages {
				run := exec.Command(filepath.Join(dir, filepath.Base(pkg)+".test"), "-test.v", "-test.run", "^"+p.Test+"$")
				run.Dir, run.Env = pkg, append(os.Environ(), "LEADERSHIP_PLANT="+on)
				printed, _ := run.CombinedOutput()
				out = append(out, printed...)
			}
			want := "--- PASS: " + p.Test
			if on != "" {
				want = "--- FAIL: " + p.Test
			}
			if !strings.Contains(string(out), want) {
				t.Errorf("with plant %q: want %q in\n%s", on, want, out)
			}
		}
	}
}
