package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"time"
)

const (
	defaultBackupInterval = time.Hour
	// defaultBackupsKept reaches back over a weekend.
	defaultBackupsKept = 72
)

// Backup configures the backups that the cluster takes of itself. Setting Directory or S3 turns them on.
type Backup struct {
	Interval  time.Duration `yaml:"interval" in:"1s to 7d"` // after [Load] or [Config.Complete], 0 means that backups are off
	Keep      int           `yaml:"keep" in:"1 to 1000"`
	Directory string        `yaml:"directory" file:"yes"` // shared by all nodes
	S3        S3            `yaml:"s3"`
}

// Place describes where the backups are stored, or returns "" if they are off. The text holds no secret.
func (b *Backup) Place() string {
	if b.hasBucket() {
		return b.S3.place()
	}
	return b.Directory
}

func (b *Backup) hasBucket() bool { return b.S3 != S3{} }

// Credentials reads the files that the bucket's settings name. An error begins with the setting below backup.
func (b *Backup) Credentials() (Credentials, error) {
	return (&Registry{Store: StoreS3, S3: b.S3}).Credentials()
}

func (c *Config) deriveBackup() {
	b := &c.Backup
	if b.hasBucket() {
		b.S3.Prefix = cmp.Or(b.S3.Prefix, "/leadership-backups/"+c.ClusterID+"/")
	}
	if b.Place() != "" && !c.written("backup.interval") {
		b.Interval = defaultBackupInterval
	}
}

func (b *Backup) judge(j judge) {
	if b.Place() == "" {
		return
	}
	for field, value := range reflect.ValueOf(*b).Fields() {
		if value.Kind() != reflect.Struct {
			j.below(field.Tag.Get("yaml")).walk(value, field.Tag)
		}
	}
	j.refuseIf(b.Interval > time.Second && b.Interval%time.Second != 0, "interval", "%v has a fraction of a second; use whole seconds", b.Interval)
	j.refuseIf(strings.Contains(b.Directory, "://"), "directory", "is a URL; use the path of a directory, or set backup.s3 for a bucket")
	if b.hasBucket() && !j.refuseIf(b.Directory != "", "directory", "is set together with backup.s3; remove one of them") {
		(&Registry{Store: StoreS3, S3: b.S3}).judge(j)
	}
}

// judgeBackupPlace refuses backups that go nowhere, or that would be lost together with the data that they copy.
func (c *Config) judgeBackupPlace(j judge) {
	b, r := &c.Backup, &c.Registry
	j.refuseIf(b.Place() == "" && (c.written("backup") || b.Interval != 0), "", "names no place for the backups; set backup.directory or backup.s3, or remove this block")
	j.refuseIf(b.Directory != "" && c.DataDir != "" && contains(c.DataDir, b.Directory), "directory",
		"is inside dataDir, so the backups would be lost with the data; use a directory on other storage that all nodes share")
	j.refuseIf(r.Store == StoreS3 && b.hasBucket() && b.S3.Bucket == r.S3.Bucket && strings.HasPrefix(b.S3.Prefix, r.S3.Prefix), "s3.prefix",
		"is inside registry.s3.prefix, so the backups would be lost with the registry; use another bucket, or a prefix outside %s", clip(r.S3.Prefix))
}

// contains reports whether path is directory, or is below it.
func contains(directory, path string) bool {
	directory, _ = filepath.Abs(directory) // it fails only without a working directory
	path, _ = filepath.Abs(path)
	relative, err := filepath.Rel(directory, path)
	return err == nil && filepath.IsLocal(relative)
}

func (s *S3) place() string {
	return fmt.Sprintf("s3 at %s, bucket %s, prefix %s", s.Endpoint, s.Bucket, s.Prefix)
}
