// Package inputfile reads the text files that people supply: configurations, certificates, keys, passwords, cluster
// files and scenarios. It accepts UTF-8, UTF-16 with a byte order mark, and any line endings. It repairs nothing, and
// never reads more than a limit. Its errors name the file, and never quote a secret.
package inputfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

// MaxSize is the limit, in bytes, for files that have no limit of their own.
const MaxSize = 4 << 20

const (
	byteOrderMark = "\uFEFF"
	replacement   = "\uFFFD" // what the decoder writes for invalid UTF-16
)

var errBinary = errors.New("contains a NUL byte: the file is binary, or is in UTF-32, or in UTF-16 without a " +
	"byte order mark at its start; save it as UTF-8 text")

// ContentError reports a file that could be opened and read, but is too large or is not text.
type ContentError struct {
	Name string
	Err  error
}

func (e *ContentError) Error() string { return e.Name + ": " + e.Err.Error() }
func (e *ContentError) Unwrap() error { return e.Err }

// Read returns the text of the file at path, converted by [Decode]. It refuses a file of more than limit bytes.
// An error from the operating system is wrapped, so that errors.Is finds [os.ErrNotExist].
func Read(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return ReadFrom(path, file, limit)
}

// ReadFrom is like [Read] for an open file or a stream. Errors use the given name.
func ReadFrom(name string, r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, &ContentError{name, fmt.Errorf("the file is larger than the limit of %d bytes; check that it is the right one", limit)}
	}
	text, err := Decode(data)
	if err != nil {
		return nil, &ContentError{name, err}
	}
	return text, nil
}

// Decode converts UTF-16 with a byte order mark to UTF-8, removes the mark, and converts all line endings to LF. It
// refuses binary data, and the invisible characters that joining files leaves, which would become part of a value. Bytes
// that are not UTF-8 are kept, because a password or a comment may contain them. Decode does not modify data.
func Decode(data []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, err
	}
	if len(text) == 0 {
		return []byte{}, nil // callers use nil for a missing file
	}
	text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	number, hadReplacement := 0, bytes.Contains(data, []byte(replacement))
	for line := range bytes.Lines(text) {
		switch number++; {
		case bytes.IndexByte(line, 0) >= 0:
			err = errBinary
		case !hadReplacement && bytes.Contains(line, []byte(replacement)):
			err = errors.New("is not valid UTF-16, although the file starts with its byte order mark; save the file as UTF-8 text")
		case bytes.HasPrefix(line, []byte(byteOrderMark)):
			err = errors.New(`starts with an invisible byte order mark (\ufeff), as when files are joined; remove it`)
		case bytes.HasSuffix(line, []byte{0x1A}):
			err = errors.New(`ends with an invisible Ctrl-Z (\x1a); remove it, or join files with copy /b`)
		}
		if err != nil {
			return nil, fmt.Errorf("line %d %w", number, err)
		}
	}
	return text, nil
}

// maxSecret is the limit for a password or token, in bytes.
const maxSecret = 1024

// invisibleEnd matches what copying from a web page leaves around a secret.
var invisibleEnd = lazy.Regexp(`^\p{Cf}|\p{Cf}$`)

// Secret returns the first line of a file that contains a password or a token. Spaces are part of the secret, and
// later lines are comments, as in the files of pass(1).
func Secret(path string) (string, error) { return LongSecret(path, maxSecret) }

// LongSecret is like [Secret] with another limit, in bytes.
func LongSecret(path string, limit int) (string, error) {
	text, err := Read(path, MaxSize)
	if err != nil {
		return "", err
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if n := len(line); n == 0 || n > limit {
		return "", fmt.Errorf("%s: its first line has %d bytes; the password must have 1 to %d", path, n, limit)
	}
	if found := invisibleEnd().Find(line); found != nil {
		return "", fmt.Errorf("%s: its first line starts or ends with the invisible character %+q; remove it", path, found)
	}
	return string(line), nil
}
