package witness

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
)

// maxFiles is how many received descriptors may wait for their line.
const maxFiles = 4

// lineReader reads lines from a socket, and keeps the descriptors that arrive with them.
type lineReader struct {
	conn     *net.UnixConn
	buffered []byte
	files    []*os.File
}

// next returns a line with its newline, or io.EOF if the stream ends between lines.
func (r *lineReader) next() (string, error) {
	for {
		if end := bytes.IndexByte(r.buffered, '\n') + 1; end > 0 {
			line := string(r.buffered[:end])
			r.buffered = r.buffered[end:]
			return line, nil
		}
		if len(r.buffered) > maxLine || len(r.files) > maxFiles {
			return "", fmt.Errorf("a line may have at most %d bytes and %d descriptors", maxLine, maxFiles)
		}
		data, files, err := receive(r.conn)
		r.buffered, r.files = append(r.buffered, data...), append(r.files, files...)
		switch closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET); { // reset: the answer was not read
		case closed && len(r.buffered) == 0:
			return "", io.EOF
		case closed:
			return "", io.ErrUnexpectedEOF
		case err != nil:
			return "", err
		}
	}
}
