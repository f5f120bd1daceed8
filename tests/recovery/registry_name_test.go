//go:build setup

package recovery_test

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
)

// The flag, the variable, the option and the URL name the same registry, whatever an env file has added.
func TestDirectRegistryNames(t *testing.T) {
	forEachDirectStore(t, func(d *directStore) {
		named := d.url + "?prefix="
		if strings.HasPrefix(d.url, "postgres") {
			named = d.url + "&leadership_schema="
		}
		job := func(runs bool, url, variable string, flags ...string) string {
			d.Helper()
			cmd := d.command(append(append([]string{"run", "--store", url, "--scope", "s", "--once", "k"}, flags...), "--", "printf", "RAN%s", "!")...)
			cmd.Env = append(cmd.Env, "LEADERSHIP_REGISTRY="+variable)
			out, err := cmd.CombinedOutput()
			if err != nil || strings.Contains(string(out), "RAN!") != runs {
				d.Fatalf("%q: %v\n%s", url, err, out)
			}
			return string(out)
		}
		c, err := d.sdk(d.Context(), d.url, client.Options{Registry: "a"})
		must(d, err)
		must(d, c.Close())
		d.says(0, "", "jobs list --registry a")
		d.says(1, "no registry was found", "jobs list")
		d.says(1, "--registry is empty", "jobs list --registry=")
		d.says(1, "remove one of them", "jobs list --registry b --store "+named+"a")
		d.says(1, "u:***@db", "status postgres://u:hunter@db/app")
		job(true, d.url, "b", "--registry", "a")
		job(false, " "+d.url, "a\r")
		d.says(1, "is in quotes", "jobs list --store '"+d.url+"'")
		job(false, named+"a\r", "")

		if strings.HasSuffix(named, "prefix=") { // where release 0.5 put the registry of such a URL
			job(true, named+"old%0D", "")
			if out := job(false, named+"old\r", ""); !strings.Contains(out, "prefix=old%0D") {
				d.Errorf("no remedy in: %s", out)
			}
		}
	})
}
