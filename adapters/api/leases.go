package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/leaseapi"
	"github.com/omnirelay/leadership/internal/legacy/leases"
	"github.com/omnirelay/leadership/internal/service/streams"
)

const (
	// leaseObjectsVersion is the protocol version from which the registry stores Lease objects.
	leaseObjectsVersion = 4
	// maxActivationWait is how long a Lease request waits for that version if all voters have announced it.
	maxActivationWait = time.Second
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
	switch {
	case err != nil || response != nil:
	case s.hasLeaseObjects(r.Context()):
		response, err = s.leaseAPI.Answer(r.Request, body)
	default:
		response = &leaseapi.Response{Code: http.StatusOK}
		response.Body, err = s.leases.Answer(r.Request, body)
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
	release, err := s.front.AdmitStream(r.Context(), streams.APISSE) // first: a watch begins with a list of all Leases
	if err != nil {
		return err
	}
	defer release()
	if !s.hasLeaseObjects(r.Context()) {
		return s.watchLeaseScopes(w, r)
	}
	watch, err := s.leaseAPI.Watch(r.Request)
	if err != nil {
		return err
	}
	w.Header().Set("X-Accel-Buffering", "no")
	return s.front.Streams().Admit(r.Context(), &streams.Subscriber{API: streams.APISSE, Protocol: r.Proto}, func(ctx context.Context) error {
		send := func(lines []byte) error { return s.writeAndFlush(w, lines) }
		if err := send(nil); err != nil { // clients wait for the headers
			return err
		}
		if err := watch.Run(ctx, s.o.Heartbeat, send); err != nil || ctx.Err() == nil {
			return err
		}
		return streams.Ended(ctx)
	})
}

// watchLeaseScopes serves a watch before protocol 4. It ends when that becomes active, because renewals then change
// Leases without an event.
func (s *Server) watchLeaseScopes(w http.ResponseWriter, r *request) error {
	if !leases.Watches(r.Request) {
		return core.Refuse(core.CodeUnsupported, "this form of watch needs protocol 4; use watch=true, or finish upgrading all nodes")
	}
	watch, err := s.leases.Watch(r.Request)
	if err != nil {
		return err
	}
	return s.serveEvents(w, r, &streams.Subscriber{Resume: &watch.After}, watch.First, func(items []registry.StreamItem) ([]byte, error) {
		if s.hasLeaseObjects(r.Context()) {
			return nil, core.Refuse(core.CodeTooOld, "protocol 4 has become active; list the Leases again")
		}
		return watch.Encode(items)
	})
}

// hasLeaseObjects reports whether the registry stores Lease objects. It waits if that is about to begin, as it is in a
// new cluster.
func (s *Server) hasLeaseObjects(ctx context.Context) (active bool) {
	ctx, cancel := context.WithTimeout(ctx, maxActivationWait)
	defer cancel()
	for {
		changed, announced := s.o.Source.Changed(), false
		s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
			active, announced = g.RulesVersion() >= leaseObjectsVersion, g.Version() >= leaseObjectsVersion
		})
		if active || !announced {
			return active
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}
