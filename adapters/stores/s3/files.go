package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// partBytes is how much of a file an upload holds in memory. S3 allows 10,000 parts.
	partBytes = 16 << 20
	// fileAttempts is how often the library sends a request that fails for a reason that may pass.
	fileAttempts = 5
)

// Files are the objects directly below a prefix, used as plain files. They need no conditional writes, so a request that
// fails can be repeated.
type Files struct{ b *bucket }

// OpenFiles prepares access to the objects below o.Prefix. It sends no request, and ignores o.ClusterID.
func OpenFiles(o Options) (*Files, error) {
	b, err := connect(o, fileAttempts)
	if err != nil {
		return nil, err
	}
	b.transport.dial = endStalls(dial)
	return &Files{b}, nil
}

// Close releases the connections.
func (f *Files) Close() error { return f.b.Close() }

// List calls visit for each file, until it returns an error.
func (f *Files) List(ctx context.Context, visit func(name string, size int64) error) error {
	prefix := f.b.object("")
	for o := range f.b.client.Client.ListObjectsIter(ctx, f.b.options.Bucket, minio.ListObjectsOptions{Prefix: prefix}) {
		if o.Err != nil {
			return f.explained(o.Err)
		}
		if name := strings.TrimPrefix(o.Key, prefix); name != "" && !strings.Contains(name, "/") {
			if err := visit(name, o.Size); err != nil {
				return err
			}
		}
	}
	return ctx.Err() // the library ends a cancelled listing without an error
}

// Put stores content under name. The file appears whole, or not at all.
func (f *Files) Put(ctx context.Context, name string, content io.Reader) error {
	var first bytes.Buffer
	size, err := io.CopyN(&first, content, partBytes)
	switch {
	case errors.Is(err, io.EOF): // one request, so that a killed upload leaves no parts behind
		content = bytes.NewReader(first.Bytes())
	case err != nil:
		return err
	default:
		content, size = io.MultiReader(&first, content), -1
	}
	// Object Lock requires a checksum. Google's storage gets a large file as one stream, for which the library cannot compute one.
	options := minio.PutObjectOptions{PartSize: partBytes, SendContentMd5: size >= 0 || !s3utils.IsGoogleEndpoint(*f.b.client.EndpointURL())}
	_, err = f.b.client.Client.PutObject(ctx, f.b.options.Bucket, f.b.object(name), content, size, options)
	return f.explained(err)
}

// Open returns a file's content, or [fs.ErrNotExist].
func (f *Files) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	body, _, _, err := f.b.client.GetObject(ctx, f.b.options.Bucket, f.b.object(name), minio.GetObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil, fs.ErrNotExist
	}
	return body, f.explained(err)
}

// Remove deletes a file. It is not an error if the file is missing.
func (f *Files) Remove(ctx context.Context, name string) error {
	err := f.b.client.RemoveObject(ctx, f.b.options.Bucket, f.b.object(name), minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey { // unlike Amazon, some providers report it
		return nil
	}
	return f.explained(err)
}

// explained puts the storage's own words before any advice, because one code has many causes: access is also denied by a
// retention period, a quota or a disabled key.
func (f *Files) explained(err error) error {
	answer, advice := minio.ToErrorResponse(err), f.b.explained(err)
	switch {
	case answer.Code == "":
		return advice
	case advice.Error() == err.Error():
		return fmt.Errorf("%s: %w", answer.Code, err)
	}
	return fmt.Errorf("%s: %w (%w)", answer.Code, err, advice)
}
