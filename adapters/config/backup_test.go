package config

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

const backupBucket = `s3: {endpoint: "https://s3.example", bucket: saved`

func TestBackupDefaults(t *testing.T) {
	for text, want := range map[string]Backup{
		"":                                  {Keep: 72},
		"    backup: {directory: /mnt/b}\n": {Interval: time.Hour, Keep: 72, Directory: "/mnt/b"},
		"    backup: {" + backupBucket + ", prefix: /a/}, interval: 1d, keep: 7}\n": {
			Interval: 24 * time.Hour, Keep: 7, S3: S3{Endpoint: "https://s3.example", Bucket: "saved", Prefix: "/a/"},
		},
	} {
		if c, problems := load(least + text); problems != "" || c.Backup != want {
			t.Errorf("%q: problems %q, got %+v, want %+v", text, problems, c.Backup, want)
		}
	}
	c, problems := parse("node.yaml", []byte(least), []string{"MESH_LEADERSHIP__BACKUP__S3__ENDPOINT=https://s3.example", "MESH_LEADERSHIP__BACKUP__S3__BUCKET=saved"})
	if len(problems) > 0 || c.Backup.Interval != time.Hour || c.Backup.S3.Prefix != "/leadership-backups/"+c.ClusterID+"/" {
		t.Errorf("from the environment: problems %v, got %+v", problems, c.Backup)
	}
}

func TestBackupRefusals(t *testing.T) {
	const inRegistry = "}\n    registry: {store: s3, " + backupBucket + ", prefix: /a/}"
	for text, want := range map[string]string{
		"interval: 1h":                                 "backup: names no place",
		"keep: 3":                                      "backup: names no place",
		"directory: /b, interval: 0s":                  "backup.interval: 0s is out of range",
		"directory: /b, interval: 1500ms":              "use whole seconds",
		"directory: /b, interval: 1w":                  "",
		"directory: /b, interval: 8d":                  "backup.interval: 192h0m0s is out of range",
		"directory: /b, keep: 0":                       "backup.keep: 0 is out of range",
		"directory: /b, keep: 1001":                    "backup.keep: 1001 is out of range",
		`directory: "s3://saved"`:                      "backup.directory: is a URL",
		"directory: /b, " + backupBucket + "}":         "is set together with backup.s3",
		"s3: {bucket: saved}":                          "backup.s3.endpoint: is missing",
		backupBucket + ", prefix: a/b}":                "backup.s3.prefix: \"a/b\" is not a valid prefix",
		backupBucket + ", accessKey: id}":              "backup.s3: has only one of accessKey and secretKeyFile",
		backupBucket + ", prefix: /a/}" + inRegistry:   "is inside registry.s3.prefix",
		backupBucket + ", prefix: /a/b/}" + inRegistry: "is inside registry.s3.prefix",
		backupBucket + ", prefix: /ab/}" + inRegistry:  "",
	} {
		if _, problems := load(least + "    backup: {" + text + "}\n"); !strings.Contains(problems, want) || want == "" && problems != "" {
			t.Errorf("%s: got %q, want %q", text, problems, want)
		}
	}
}

func TestBackupsAreRefusedInsideTheDataDirectory(t *testing.T) {
	for directory, refused := range map[string]bool{"data": true, "./data/b": true, "/etc/leaderd/data/b": true, "data2": false, "data/../b": false, ".": false} {
		_, problems := parse("/etc/leaderd/node.yaml", []byte(least), []string{"MESH_LEADERSHIP__DATADIR=data", "MESH_LEADERSHIP__BACKUP__DIRECTORY=" + directory})
		if got := len(problems) > 0 && strings.Contains(problems.Error(), "is inside dataDir"); got != refused {
			t.Errorf("%s: got %v", directory, problems)
		}
	}
}

func TestBackupKeysAreRedactedAndNeedARestart(t *testing.T) {
	before, _ := load(least)
	c, problems := load(least + "    backup: {" + backupBucket + ", accessKey: hidden-1, secretKeyFile: hidden-2}}\n")
	shown, err := json.Marshal(c.Redacted())
	if problems != "" || err != nil || strings.Contains(string(shown)+c.Backup.Place(), "hidden") || !strings.Contains(string(shown), "saved") {
		t.Errorf("problems %q, error %v, shown %s", problems, err, shown)
	}
	if active := before.Reloaded(c); !slices.Contains(active.Changed(c), "mesh.leadership.backup.s3.bucket") {
		t.Errorf("a reload has applied %+v", active.Backup)
	}
}
