package main

import (
	"strings"
	"testing"
)

func TestBadStoresAreRefusedWithoutTheirPasswords(t *testing.T) {
	nowhere := "/app?host=" + t.TempDir()
	for line, want := range map[string]string{
		"--store=": "--store is empty",
		"--store postgres://u:hunter2@127.0.0.1/app --cluster x":                  "give only one of them",
		"--store mysql://u:hunter2@127.0.0.1/app":                                 "unsupported store mysql://",
		"--store postgres://u:1/hunter2@127.0.0.1/app":                            "percent-encode",
		"--store postgres://u@" + nowhere + "&password=hunter2&connect_timeout=x": "invalid connect_timeout",
		"--store postgres://u:hunter2@" + nowhere:                                 "no connection",
		"--store postgres://u:hunter2@" + nowhere + "&leadership_schema=public":   "a schema of its own",
		"--store postgres://u:hunter2@" + nowhere + "&leadership_schema=a%27b":    "invalid Schema",
		"--store redis://:hunter2@127.0.0.1/first":                                "the number of a database",
		"--store etcd://127.0.0.1?password=hunter2":                               "takes only prefix, password_file",
	} {
		var out strings.Builder
		code := run(append([]string{"status"}, strings.Fields(line)...), &out, &out)
		if code != exitFailed || !strings.Contains(out.String(), want) || strings.Contains(out.String(), "hunter2") {
			t.Errorf("%s: exit code %d, want %q in: %s", line, code, want, &out)
		}
	}
}

func TestTwoRegistriesInTheEnvironmentAreRefused(t *testing.T) {
	t.Setenv(storeVariable, "postgres:///app?host="+t.TempDir())
	t.Setenv("OMNIRELAY_CLUSTER", t.TempDir())
	var out strings.Builder
	if code := run([]string{"status"}, &out, &out); code != exitFailed || !strings.Contains(out.String(), "unset one") {
		t.Errorf("exit code %d: %s", code, &out)
	}
}
