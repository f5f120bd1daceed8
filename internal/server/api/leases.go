package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/omnirelay/leadership/internal/server/leaseapi"
	"github.com/omnirelay/leadership/internal/server/streams"
)

// lease answers a request to the Kubernetes Lease API.
func (s *Server) lease(w http.ResponseWriter, r *request) (err error) {
	w.Header().Set("Content-Type", "application/json")
	if leaseapi.Watches(r.Request) {
		err = s.watchLeases(w, r)
	} else {
		err = s.answerLease(w, r)
	}
	if status, is := errors.AsType[*leaseapi.Status](err); is {
		w.Header()["Warning"] = status.Warnings
		writeJSON(w, status.Code, status)
		return nil
	}
	return err
}

func (s *Server) answerLease(w http.ResponseWriter, r *request) error {
	response, err := leaseapi.Discover(r.Request)
	var body []byte
	if leaseapi.Writes(r.Request) {
		body, err = s.readBody(w, r)
	}
	if err == nil && response == nil {
		response, err = s.leaseAPI.Answer(r.Request, body)
	}
	if err != nil {
		return err
	}
	w.Header()["Warning"] = response.Warnings
	if response.Code != http.StatusOK {
		writeJSON(w, response.Code, response.Body)
		return nil
	}
	data, err := json.Marshal(response.Body)
	if err != nil {
		return err
	}
	return s.send(w, r, data)
}

func (s *Server) watchLeases(w http.ResponseWriter, r *request) error {
	release, err := s.AdmitStream(r.Context(), streams.APISSE) // first: a watch begins with a list of all Leases
	if err != nil {
		return err
	}
	defer release()
	watch, err := s.leaseAPI.Watch(r.Request)
	if err != nil {
		return err
	}
	w.Header().Set("X-Accel-Buffering", "no")
	return s.Streams().Admit(r.Context(), &streams.Subscriber{API: streams.APISSE, Protocol: r.Proto}, func(ctx context.Context) error {
		send := func(lines []byte) error { return s.writeAndFlush(w, lines) }
		if err := send(nil); err != nil { // clients wait for the headers
			return err
		}
		if err := watch.Run(ctx, s.Options().Heartbeat, send); err != nil || ctx.Err() == nil {
			return err
		}
		return streams.Ended(ctx)
	})
}
