//go:build compat

package compat_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/redis/go-redis/v9"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// A dumpedKey is a key of etcd or S3 with its value, or one of Redis with the result of DUMP.
type dumpedKey struct{ Key, Value []byte }

// dumpStore writes all data of a server to a file that later versions of the server can load.
func dumpStore(t *testing.T, server *storeserver.Server, path string) {
	t.Helper()
	var keys []dumpedKey
	switch server.Kind() {
	case storeserver.Postgres:
		mustRun(t, ".", "pg_dump", "--file", path, server.URL())
		return
	case storeserver.Etcd:
		all, err := etcdClient(t, server).Get(t.Context(), "", clientv3.WithPrefix())
		must(t, err)
		for _, kv := range all.Kvs {
			keys = append(keys, dumpedKey{kv.Key, kv.Value})
		}
	case storeserver.S3:
		store := s3Client(t, server)
		for listed := range store.ListObjectsIter(t.Context(), storeserver.Bucket, minio.ListObjectsOptions{Recursive: true}) {
			must(t, listed.Err)
			content, err := store.GetObject(t.Context(), storeserver.Bucket, listed.Key, minio.GetObjectOptions{})
			must(t, err)
			value, err := io.ReadAll(content)
			must(t, errors.Join(err, content.Close()))
			keys = append(keys, dumpedKey{[]byte(listed.Key), value})
		}
	default:
		store := redisClient(t, server)
		names, err := store.Keys(t.Context(), "*").Result()
		must(t, err)
		for _, name := range names {
			value, err := store.Dump(t.Context(), name).Bytes()
			must(t, err)
			keys = append(keys, dumpedKey{[]byte(name), value})
		}
	}
	writeJSON(t, path, keys)
}

// restoreStore loads a file of [dumpStore] into an empty server.
func restoreStore(t *testing.T, server *storeserver.Server, path string) {
	t.Helper()
	if server.Kind() == storeserver.Postgres {
		mustRun(t, ".", "psql", "--no-psqlrc", "--single-transaction", "--set", "ON_ERROR_STOP=1", "--file", path, server.URL())
		return
	}
	var keys []dumpedKey
	must(t, json.Unmarshal(readFile(t, path), &keys))
	if server.Kind() == storeserver.Etcd {
		store := etcdClient(t, server)
		for _, k := range keys {
			_, err := store.Put(t.Context(), string(k.Key), string(k.Value))
			must(t, err)
		}
		return
	}
	if server.Kind() == storeserver.S3 {
		store := s3Client(t, server)
		for _, k := range keys {
			_, err := store.PutObject(t.Context(), storeserver.Bucket, string(k.Key), bytes.NewReader(k.Value), int64(len(k.Value)), minio.PutObjectOptions{})
			must(t, err)
		}
		return
	}
	store := redisClient(t, server)
	for _, k := range keys {
		must(t, store.Restore(t.Context(), string(k.Key), 0, string(k.Value)).Err())
	}
}

func etcdClient(t *testing.T, server *storeserver.Server) *clientv3.Client {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{server.Address()}, Logger: zap.NewNop()})
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func redisClient(t *testing.T, server *storeserver.Server) *redis.Client {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: server.Address(), ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func s3Client(t *testing.T, server *storeserver.Server) *minio.Client {
	t.Helper()
	keys := credentials.NewStaticV4(storeserver.AccessKey, storeserver.SecretKey, "")
	c, err := minio.New(server.Address(), &minio.Options{Creds: keys, Region: "us-east-1"})
	must(t, err)
	return c
}

func writeJSON(t *testing.T, path string, value any) {
	t.Helper()
	data, err := json.MarshalIndent(value, "", "  ")
	must(t, err)
	must(t, os.WriteFile(path, append(data, '\n'), 0o600))
}
