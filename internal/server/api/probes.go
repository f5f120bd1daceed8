package api

import (
	"net/http"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/docs"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/server/streams"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// held tells what this process's member believes, whether or not this node can
// vouch for its copy: a member that lost the cluster must still be asked.
func (s *Server) held(w http.ResponseWriter, _ *request) error {
	// Read before the holdings: their ends are then told too early, never too late.
	boottime := s.o.boottime()
	now, held := s.Options().Source.Held()
	writeJSON(w, http.StatusOK, wire.HeldOf(s.Options().Source.MemberID(), held, now, boottime))
	return nil
}

// alive tells that the process answers.
func (s *Server) alive(w http.ResponseWriter, _ *request) error {
	writeJSON(w, http.StatusOK, map[string]string{"status": "ok"})
	return nil
}

// ready tells that this node can vouch for its copy, or why not.
func (s *Server) ready(w http.ResponseWriter, _ *request) error {
	if s.Dismissed() {
		return streams.ErrClosing
	}
	if err := stream.Doubt(s.Options().Source); err != nil { // unlike read, it answers while the loop holds the registry
		return err
	}
	var answer map[string]any
	err := s.Read(func(g *registry.Registry, st replica.Status) {
		answer = map[string]any{"status": "ready", "revision": g.Revision(), "registrar": st.IsRegistrar}
	})
	if err != nil {
		return err
	}
	if s.o.CertificateEnds != nil {
		ends := s.o.CertificateEnds()
		if !time.Now().Before(ends) {
			return service.Later(core.CodeUnavailable, time.Minute, "the certificate of this node expired at %s, so new connections fail; replace it", ends.Format(time.RFC3339))
		}
		answer["certificateExpires"] = ends
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

func (s *Server) metrics(w http.ResponseWriter, r *request) error {
	handler := s.namedMetrics
	if access.CallerFrom(r.Context()).Anonymous {
		handler = s.o.Metrics.Handler()
	}
	handler.ServeHTTP(w, r.Request)
	return nil
}

// keysMaxAge is how long a resource may go without asking for the keys again. A new key
// is published for longer than that before anything is signed with it.
const keysMaxAge = "max-age=60"

// keys tells the public half of the keys that tokens are signed with. It asks for no
// credential: the keys are public by nature, and a resource that checks tokens needs
// nothing else from us.
func (s *Server) keys(w http.ResponseWriter, _ *request) error {
	if s.o.Keys == nil {
		return refuse(http.StatusNotFound, core.CodeNotFound, "path", "this node does not sign tokens; set tokens.keys to a key file")
	}
	w.Header().Set("Content-Type", "application/jwk-set+json")
	w.Header().Set("Cache-Control", keysMaxAge)
	_, _ = w.Write(s.o.Keys()) // the caller left: nobody to tell
	return nil
}

// openAPI tells what this API is.
func (s *Server) openAPI(w http.ResponseWriter, _ *request) error {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(docs.OpenAPI) // the caller left: nobody to tell
	return nil
}

// verdict gives the page the cluster's health as far as this node knows it. A node has no credential with which to
// ask the others.
func (s *Server) verdict(w http.ResponseWriter, r *request) error {
	status, err := s.ReadStatus(r.Context(), &controlpb.ReadStatusRequest{})
	if err != nil {
		return err
	}
	writeJSON(w, http.StatusOK, health.Advisor{Flags: s.o.Flags}.Judge([]health.View{{Name: s.Options().NodeID, Status: status}}, time.Now()))
	return nil
}
