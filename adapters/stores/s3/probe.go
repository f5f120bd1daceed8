package s3

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/omnirelay/leadership/core/store"
)

const (
	wrongTag          = "00000000000000000000000000000000"
	removeProbeWithin = time.Second
)

// probe checks that the storage accepts a write whose condition holds and refuses the others. It also finds out whether
// If-Match needs quotes. Each call uses its own object, because other nodes probe at the same time.
func (b *bucket) probe(ctx context.Context) error {
	name, content := b.object("probe-"+rand.Text()), []byte("tests conditional writes")
	tag, err := b.put(ctx, name, content, anyTag)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeProbeWithin)
		defer cancel()
		_ = b.client.RemoveObject(ctx, b.options.Bucket, name, minio.RemoveObjectOptions{}) // a leftover does no harm
	}()
	_, err = b.put(ctx, name, content, tag)
	if errors.Is(err, errOther) {
		b.unquoted = true // as some versions of Ceph need it
		_, err = b.put(ctx, name, content, tag)
	}
	if errors.Is(err, errOther) {
		return store.Unfitf("the storage refuses a conditional write (If-Match) with the correct ETag, with and without quotes: use storage that supports it; see docs/operate/stores.md")
	}
	if err != nil {
		return unsupported(err)
	}
	for _, tag := range []string{noTag, wrongTag} {
		if _, err := b.put(ctx, name, content, tag); !errors.Is(err, errOther) {
			return unsupported(err)
		}
	}
	return nil
}

// unsupported explains the unexpected result of a conditional write.
func unsupported(err error) error {
	if err == nil || minio.ToErrorResponse(err).Code == minio.NotImplemented {
		return store.Unfitf("the storage ignores conditional writes (If-Match, If-None-Match): use storage that supports them; see docs/operate/stores.md")
	}
	return err
}
