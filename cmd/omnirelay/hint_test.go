package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

func TestTheFlagsOfARegistryWorkInAnotherShellAndHoldNoPassword(t *testing.T) {
	t.Setenv(storeVariable, "postgres://app:hunter2@db/app")
	t.Setenv(storeurl.RegistryVariable, "shop")
	t.Chdir(t.TempDir())
	file, _ := filepath.Abs("cluster.json")
	for _, c := range []struct {
		from *asker
		want []string
	}{
		{&asker{direct: &direct.Copy{}}, []string{"--store", "postgres://app@db/app", "--registry", "shop"}},
		{&asker{direct: &direct.Copy{}, options: options{storeURL: "redis://:hunter2@db", registry: "a"}}, []string{"--store", "redis://@db", "--registry", "a"}},
		{&asker{cluster: &client.Cluster{Path: "cluster.json"}}, []string{"--cluster", file}},
		{&asker{cluster: &client.Cluster{}, urls: map[string]string{"a:443": "https://u:hunter2@a"}, options: options{node: "a:443"}}, []string{"--url", "https://u:***@a"}},
	} {
		if got := c.from.registryFlags(); !slices.Equal(got, c.want) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestOnlyTheVariablesOwnStoreGetsItsPassword(t *testing.T) {
	t.Setenv(storeVariable, "postgres://app:hunter2@db/app")
	for flag, want := range map[string]string{
		"postgres://app@db/app":    "postgres://app:hunter2@db/app",
		"postgres://app@other/app": "postgres://app@other/app",
		"postgres://app:a@db/app":  "postgres://app:a@db/app",
	} {
		cmd := healthVerb.command()
		if err := cmd.ParseFlags([]string{"--store", flag}); err != nil {
			t.Fatal(err)
		}
		if got, err := chooseStore(cmd); got != want {
			t.Errorf("--store %s: got %s (%v), want %s", flag, got, err, want)
		}
	}
}
