//go:build setup && linux

package observability_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// s3Admin is the owner of a bucket in MinIO.
type s3Admin struct {
	*site
	client *minio.Client
	prefix string
}

func newS3Admin(s *site, prefix string) *s3Admin {
	c, err := minio.New(s.server.Address(), &minio.Options{Creds: credentials.NewStaticV4(storeserver.AccessKey, storeserver.SecretKey, "")})
	must(s.t, err)
	return &s3Admin{s, c, prefix}
}

func (b *s3Admin) settings() string { return b.server.Settings(b.server.Address()) }

func (b *s3Admin) url() string {
	b.t.Fatal("S3 has no direct mode")
	return ""
}

// refuseLogin rotates the nodes' secret to one that the storage does not know.
func (b *s3Admin) refuseLogin() (repair func()) {
	write := func(secret string) {
		must(b.t, os.WriteFile(filepath.Join(b.server.Dir(), "secret"), []byte(secret+"\n"), 0o600))
	}
	write("another-secret")
	return func() { write(storeserver.SecretKey) }
}

// refuseWrites makes the storage's drive read-only.
func (b *s3Admin) refuseWrites() (repair func()) {
	drive := filepath.Join(b.server.Dir(), "data")
	mount(b.t, drive, drive, syscall.MS_BIND, "")
	remount := func(flags uintptr) {
		poll.UntilNil(b.t, "a moment without a file that is being written", func() error {
			return syscall.Mount("", drive, "", syscall.MS_REMOUNT|syscall.MS_BIND|flags, "")
		})
	}
	remount(syscall.MS_RDONLY)
	return func() { remount(0) }
}

// fill gives the bucket a quota of one byte.
func (b *s3Admin) fill() (repair func()) {
	b.setQuota(1)
	return func() { b.setQuota(0) }
}

func (b *s3Admin) setQuota(size int) {
	body := fmt.Sprintf(`{"quota":%d,"size":%[1]d,"quotatype":"hard"}`, size)
	request, err := http.NewRequestWithContext(b.t.Context(), http.MethodPut,
		"http://"+b.server.Address()+"/minio/admin/v3/set-bucket-quota?bucket="+storeserver.Bucket, strings.NewReader(body))
	must(b.t, err)
	request.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", sha256.Sum256([]byte(body))))
	response, err := http.DefaultClient.Do(signer.SignV4(*request, storeserver.AccessKey, storeserver.SecretKey, "", ""))
	must(b.t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		b.t.Fatalf("setting the quota: %s", response.Status)
	}
}

// expire adds a rule that deletes every object after 30 days.
func (b *s3Admin) expire() (repair func()) {
	set := func(rules ...lifecycle.Rule) {
		must(b.t, b.client.SetBucketLifecycle(b.t.Context(), storeserver.Bucket, &lifecycle.Configuration{Rules: rules}))
	}
	set(lifecycle.Rule{ID: "tidy", Status: "Enabled", Expiration: lifecycle.Expiration{Days: 30}})
	return func() { set() }
}

func (b *s3Admin) objects(prefix string) (names []string) {
	for o := range b.client.ListObjectsIter(b.t.Context(), storeserver.Bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		must(b.t, o.Err)
		names = append(names, o.Key)
	}
	return names
}

func (b *s3Admin) parts() map[string][]byte {
	parts := map[string][]byte{}
	for _, name := range b.objects(b.prefix + "cells/") {
		object, err := b.client.GetObject(b.t.Context(), storeserver.Bucket, name, minio.GetObjectOptions{})
		must(b.t, err)
		parts[name], err = io.ReadAll(object)
		must(b.t, err)
		must(b.t, object.Close())
	}
	return parts
}

func (b *s3Admin) put(name string, content []byte) {
	_, err := b.client.PutObject(b.t.Context(), storeserver.Bucket, name, bytes.NewReader(content), int64(len(content)), minio.PutObjectOptions{})
	must(b.t, err)
}

func (b *s3Admin) remove(name string) {
	must(b.t, b.client.RemoveObject(b.t.Context(), storeserver.Bucket, name, minio.RemoveObjectOptions{}))
}

func (b *s3Admin) damageHead() { b.put(b.prefix+"index", []byte(garbage)) }

// erase pauses the registrar until the other node has found the bucket empty, and has created a new index. Older releases of MinIO
// ignore If-Match for a missing object (https://github.com/minio/minio/issues/21526), so a heartbeat would bring the old one back.
func (b *s3Admin) erase() {
	registrar := b.cluster.AwaitRegistrar(harness.StartWithin)
	registrar.Pause()
	defer registrar.Resume()
	poll.Until(b.t, "a node that misses the registry", func() bool {
		for _, name := range b.objects("") {
			b.remove(name)
		}
		answer, err := b.cluster.Others(registrar)[0].Get("/readyz")
		return err == nil && strings.Contains(string(answer.Body), "holds no log")
	})
	poll.Until(b.t, "a new index", func() bool { return slices.Contains(b.objects(""), b.prefix+"index") })
}
