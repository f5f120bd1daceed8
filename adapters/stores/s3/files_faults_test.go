package s3

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func filesAt(t *testing.T, endpoint string) *Files {
	t.Helper()
	files, err := OpenFiles(Options{Endpoint: endpoint, Region: "here", Bucket: "bucket", AccessKey: "key", SecretKey: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = files.Close() })
	return files
}

// fakeFiles returns files in a storage in memory, which also accepts multipart uploads, and discards them.
func fakeFiles(t *testing.T, endpoint string, i interceptor) *Files {
	t.Helper()
	f, files := &fakeStorage{objects: map[string]fakeObject{}}, filesAt(t, endpoint)
	f.set(func(w http.ResponseWriter, r *http.Request, serve func(http.ResponseWriter)) bool {
		if i(w, r, serve) {
			return true
		}
		if r.Method == http.MethodPost {
			fmt.Fprint(w, "<Result><Bucket>bucket</Bucket><UploadId>1</UploadId></Result>")
		}
		return r.Method == http.MethodPost
	})
	files.b.transport.dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the test has no network")
	}
	files.b.transport.current().RegisterProtocol("https", f)
	return files
}

func TestUploadsOfFilesHaveTheChecksumThatObjectLockNeeds(t *testing.T) {
	files := fakeFiles(t, "https://127.0.0.1:1", func(w http.ResponseWriter, r *http.Request, _ func(http.ResponseWriter)) bool {
		return r.Method == http.MethodPut && r.Header.Get("Content-Md5") == "" && s3Error(w, http.StatusBadRequest, "InvalidRequest")
	})
	for _, size := range []int{1, partBytes + 1} {
		if err := files.Put(t.Context(), "file", bytes.NewReader(make([]byte, size))); err != nil {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

// The library refuses to send a checksum with such a file.
func TestALargeFileReachesGooglesStorage(t *testing.T) {
	files := fakeFiles(t, "https://storage.googleapis.com", func(http.ResponseWriter, *http.Request, func(http.ResponseWriter)) bool { return false })
	if err := files.Put(t.Context(), "file", bytes.NewReader(make([]byte, partBytes+1))); err != nil {
		t.Error(err)
	}
}

func TestRequestsForFilesAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		files := fakeFiles(t, "https://127.0.0.1:1", func(w http.ResponseWriter, _ *http.Request, _ func(http.ResponseWriter)) bool {
			requests++
			return requests%fileAttempts != 0 && s3Error(w, http.StatusServiceUnavailable, "SlowDown")
		})
		ctx := t.Context()
		err := errors.Join(files.Put(ctx, "small", strings.NewReader("x")), files.Put(ctx, "large", bytes.NewReader(make([]byte, partBytes+1))))
		file, opened := files.Open(ctx, "small")
		if err = errors.Join(err, opened, files.List(ctx, nil), files.Remove(ctx, "small")); err != nil {
			t.Fatal(err)
		}
		_ = file.Close()
	})
}

func TestErrorsOfFilesBeginWithTheStoragesWords(t *testing.T) {
	for code, status := range map[string]int{"AccessDenied": 403, "InvalidObjectState": 403, "SlowDown": 503} {
		virtual(t, code, func(t *testing.T) {
			files := fakeFiles(t, "https://127.0.0.1:1", func(w http.ResponseWriter, _ *http.Request, _ func(http.ResponseWriter)) bool {
				w.WriteHeader(status)
				fmt.Fprintf(w, "<Error><Code>%s</Code><Message>the key is disabled</Message></Error>", code)
				return true
			})
			_, opened := files.Open(t.Context(), "x")
			for _, err := range []error{opened, files.Put(t.Context(), "x", strings.NewReader("x")), files.List(t.Context(), nil), files.Remove(t.Context(), "x")} {
				if text := fmt.Sprint(err); !strings.HasPrefix(text, code+": the key is disabled") || strings.Contains(text, "allow listing") != (code == "AccessDenied") {
					t.Error(text)
				}
			}
		})
	}
}

// pipedFiles returns files whose connections end in serve, which gets the request's header.
func pipedFiles(t *testing.T, serve func(net.Conn, *http.Request)) *Files {
	t.Helper()
	network := dial
	defer func() { dial = network }()
	dial = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			if r, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
				serve(far, r)
			}
		}()
		return near, nil
	}
	return filesAt(t, "http://127.0.0.1:1")
}

func TestATransferMayBeSlowButMustNotStall(t *testing.T) {
	const header, steps, chunk = "HTTP/1.1 200 OK\r\nLast-Modified: Thu, 01 Jan 1970 00:00:00 GMT\r\nContent-Length: %d\r\n\r\n", 8, 128 << 10
	for _, stallsAt := range []int{steps / 2, steps} {
		slowly := func(step func()) bool {
			for range stallsAt {
				time.Sleep(stallTimeout - time.Second)
				step()
			}
			return stallsAt == steps
		}
		check := func(t *testing.T, err error) {
			t.Helper()
			if stalls := stallsAt < steps; stalls && !strings.Contains(fmt.Sprint(err), "the transfer stalled for 30s") || !stalls && err != nil {
				t.Errorf("got %v", err)
			}
		}
		virtual(t, fmt.Sprint("download ", stallsAt), func(t *testing.T) {
			file, err := pipedFiles(t, func(c net.Conn, _ *http.Request) {
				fmt.Fprintf(c, header, steps)
				slowly(func() { fmt.Fprint(c, "x") })
			}).Open(t.Context(), "x")
			if err == nil {
				_, err = io.ReadAll(file)
				_ = file.Close()
			}
			check(t, err)
		})
		virtual(t, fmt.Sprint("upload ", stallsAt), func(t *testing.T) {
			check(t, pipedFiles(t, func(c net.Conn, r *http.Request) {
				if slowly(func() { _, _ = io.CopyN(io.Discard, r.Body, chunk) }) {
					_, _ = io.Copy(io.Discard, r.Body)
					fmt.Fprintf(c, header, 0)
				}
			}).Put(t.Context(), "x", bytes.NewReader(make([]byte, steps*chunk))))
		})
	}
}
