package logqueue

import (
	"bytes"
	"io"
	"log/slog"
)

// Writer is an [io.Writer] that never blocks or fails. It passes each write to another writer in order, and drops those
// that do not fit into the queue. It is safe for concurrent use.
type Writer struct {
	*queue
	next io.Writer
}

// NewWriter puts a queue in front of next.
func NewWriter(next io.Writer) *Writer {
	return &Writer{&queue{output: slog.NewTextHandler(next, nil)}, next}
}

// Write queues a copy of p or drops it.
func (w *Writer) Write(p []byte) (int, error) {
	text := bytes.Clone(p)
	w.add(slog.LevelInfo, line{int64(lineBytes + len(text)), func() error {
		_, err := w.next.Write(text)
		return err
	}})
	return len(p), nil
}
