package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// reconnectAfter is what a client is told to wait before it reconnects.
	reconnectAfter = time.Second
	cursorHeader   = "Last-Event-ID"
)

// events streams until the reader leaves or stops reading, or the server ends.
func (s *Server) events(w http.ResponseWriter, r *request) error {
	asked := &controlpb.LeadershipSubscribeRequest{}
	if err := r.fill(nil, asked); err != nil {
		return err
	}
	resume, err := resumeFrom(r)
	if err != nil {
		return err
	}
	release, err := s.AdmitStream(r.Context(), streams.APISSE)
	if err != nil {
		return err
	}
	defer release()
	first := fmt.Appendf(nil, "retry: %d\n\n", reconnectAfter.Milliseconds())
	if resume != nil {
		// By the letter of the standard the reader has forgotten its place: a stream
		// that breaks before its first event would be resumed from nowhere.
		first = append(fmt.Appendf(nil, "id: %s\n", resume), first...)
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set(wire.HeartbeatHeader, streams.Milliseconds(s.Options().Heartbeat))
	// It is patient since a browser's EventSource never comes back after an answer other than 200 (HTML standard, 9.2.3).
	who := &streams.Subscriber{API: streams.APISSE, Protocol: r.Proto, Scope: asked.Scope, Resume: resume, Renewals: asked.IncludeRenewals, Patient: true}
	w.Header().Set("X-Accel-Buffering", "no") // nginx would hold events back until its buffer is full
	return s.Streams().Admit(r.Context(), who, func(ctx context.Context) error {
		// Who asked by HEAD takes the headers for the whole answer, and sends its next request on this connection.
		if err := s.writeAndFlush(w, first); err != nil || r.Method == http.MethodHead {
			return err
		}
		return s.Streams().SendEvents(ctx, who, func(items []registry.StreamItem) error {
			text, err := encodeSSE(who, items)
			if err != nil {
				return err
			}
			return s.writeAndFlush(w, text)
		})
	})
}

func resumeFrom(r *request) (*core.Cursor, error) {
	text := r.Header.Get(cursorHeader)
	if text == "" {
		return nil, nil
	}
	c, err := core.ParseCursor(text)
	if err != nil {
		return nil, core.Invalid(cursorHeader, "invalid cursor %q; send the id of an event, such as 1042.3, or omit the header", clip(text))
	}
	return &c, nil
}

// encodeSSE encodes events. Those within a snapshot have no id: a reader that leaves there resumes from before it.
func encodeSSE(r *streams.Subscriber, items []registry.StreamItem) (text []byte, err error) {
	if len(items) == 0 {
		return []byte(": alive\n\n"), nil
	}
	for _, item := range items {
		if item.Cursor != (core.Cursor{}) {
			text = fmt.Appendf(text, "id: %s\n", item.Cursor)
		}
		data, err := json.Marshal(r.Event(item))
		if err != nil {
			return nil, err
		}
		text = fmt.Appendf(text, "event: %s\ndata: %s\n\n", item.Kind, data)
	}
	return text, nil
}

// writeAndFlush hands text to the reader, who is cut when that takes too long. Between
// writes there is no deadline: HTTP/2 would reset an idle stream by it.
func (s *Server) writeAndFlush(w http.ResponseWriter, text []byte) error {
	conn, deadline := http.NewResponseController(w), time.Now().Add(s.Options().WriteTimeout)
	err := conn.SetWriteDeadline(deadline)
	if errors.Is(err, http.ErrNotSupported) {
		return fmt.Errorf("cannot stream on a connection without write deadlines: %w", err)
	}
	if err == nil {
		_, err = w.Write(text)
	}
	if err == nil {
		err = conn.Flush()
	}
	if err != nil && !time.Now().Before(deadline) {
		return streams.ErrCut
	}
	if err != nil || conn.SetWriteDeadline(time.Time{}) != nil { // a closed connection also refuses a deadline
		return streams.ErrLeft
	}
	return nil
}
