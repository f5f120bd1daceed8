// Package inputfile reads the text files that people supply: configurations, certificates, keys, passwords, cluster
// files and scenarios. It accepts the encodings and line endings that common editors and shells write, and it never
// reads more than a limit. Its errors name the file, and never quote a secret.
package inputfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// MaxSize is the limit, in bytes, for files that have no limit of their own.
const MaxSize = 4 << 20

const byteOrderMark = "\uFEFF"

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

// Decode converts UTF-16 with a byte order mark to UTF-8, converts all line endings to LF, and removes byte order
// marks from the start of every line, where they end up when files are joined. It refuses binary data. Other bytes
// that are not UTF-8 are kept, because a password or a comment may contain them. Decode does not modify data.
func Decode(data []byte) ([]byte, error) {
	var err error
	switch {
	case bytes.HasPrefix(data, []byte{0xFF, 0xFE}):
		data, err = fromUTF16(data, binary.LittleEndian)
	case bytes.HasPrefix(data, []byte{0xFE, 0xFF}):
		data, err = fromUTF16(data, binary.BigEndian)
	}
	if err != nil {
		return nil, err
	}
	data = bytes.TrimSuffix(data, []byte{0x1A}) // the copy command of Windows ends joined files with Ctrl-Z
	data = bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n"))
	data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	if at := bytes.IndexByte(data, 0); at >= 0 {
		return nil, fmt.Errorf("line %d %w", lineAt(data, at), errBinary)
	}
	text := make([]byte, 0, len(data))
	for line := range bytes.Lines(data) {
		text = append(text, bytes.TrimLeft(line, byteOrderMark)...)
	}
	return text, nil
}

func fromUTF16(data []byte, order binary.ByteOrder) ([]byte, error) {
	text := make([]byte, 0, len(data)/2)
	for len(data) >= 2 {
		r, size := rune(order.Uint16(data)), 2
		if utf16.IsSurrogate(r) {
			if len(data) < 4 {
				break
			}
			if r, size = utf16.DecodeRune(r, rune(order.Uint16(data[2:]))), 4; r == unicode.ReplacementChar {
				break
			}
		}
		text, data = utf8.AppendRune(text, r), data[size:]
	}
	if len(data) > 0 {
		return nil, fmt.Errorf("the file starts with a UTF-16 byte order mark, but line %d is not valid UTF-16; "+
			"save it as UTF-8 text", lineAt(text, len(text)))
	}
	return text, nil
}

// lineAt returns the number of the line that contains the byte at the offset.
func lineAt(text []byte, offset int) int {
	return 1 + bytes.Count(text[:min(max(offset, 0), len(text))], []byte("\n"))
}

// maxSecret is the limit for a password or token, in bytes.
const maxSecret = 1024

// Secret returns the first line of a file that contains a password or a token. Spaces are part of the secret, and
// later lines are comments, as in the files of pass(1).
func Secret(path string) (string, error) {
	text, err := Read(path, MaxSize)
	if err != nil {
		return "", err
	}
	line, _, _ := bytes.Cut(text, []byte("\n"))
	if n := len(line); n == 0 || n > maxSecret {
		return "", fmt.Errorf("%s: its first line has %d bytes; the password must have 1 to %d", path, n, maxSecret)
	}
	return string(line), nil
}
