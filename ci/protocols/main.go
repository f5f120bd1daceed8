// Command protocols records the logs that pin each released protocol, and checks which changes to Registry.Apply they notice.
// Run it in the root of the module. docs/internals/protocols.md explains it.
//
//	go run ./ci/protocols check
//	go run ./ci/protocols [-first N] [-seeds N] [-quick] record RELEASE
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
)

const workDirectory = "bin/protocols"

func main() {
	var r recorder
	flag.Uint64Var(&r.first, "first", 0, "the first seed of the generated logs")
	flag.Uint64Var(&r.seeds, "seeds", 100, "how many generated logs to try")
	flag.BoolVar(&r.quick, "quick", false, "try only scripts and generated logs, and do not run the registry's tests or the simulator")
	flag.Parse()
	if checks, records := flag.Arg(0) == "check" && flag.NArg() == 1, flag.Arg(0) == "record" && flag.NArg() == 2; !checks && !records {
		fmt.Fprintln(os.Stderr, "usage: protocols check | protocols [FLAG...] record RELEASE")
		flag.PrintDefaults()
		os.Exit(64)
	}
	if err := run(&r, flag.Arg(1)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// run records the release with the given version. Without a version, it checks the logs.
func run(r *recorder, version string) error {
	releases, err := recorded.Releases(".")
	if err != nil {
		return fmt.Errorf("%w; run this command in the root of the module", err)
	}
	last := releases[len(releases)-1]
	if version != "" && version != last.Version {
		return fmt.Errorf("cannot record release %q; name the last one in tests/compat/releases.txt, which is %s", version, last.Version)
	}
	if r.dir, err = filepath.Abs(workDirectory); err != nil {
		return err
	}
	if err := buildWorker(r.dir, releases); err != nil {
		return err
	}
	if version == "" {
		return worker(r.dir, "check")
	}
	return r.record(last)
}

func worker(dir string, args ...string) error {
	return execute(nil, filepath.Join(dir, "worker"), append([]string{"-changes", filepath.Join(dir, "changes.json")}, args...)...)
}

func execute(env []string, program string, args ...string) error {
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = os.Stdout, os.Stderr, append(os.Environ(), env...)
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(program), err)
	}
	return nil
}
