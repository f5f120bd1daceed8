package api

import (
	"encoding/json"
	"net/http"

	"github.com/omnirelay/leadership/adapters/kubernetes"
	"github.com/omnirelay/leadership/adapters/telemetry"
)

// lease answers a request to the Lease API of Kubernetes.
func (s *Server) lease(w http.ResponseWriter, r *request) (err error) {
	w.Header().Set("Content-Type", "application/json")
	if kubernetes.Watches(r.Request) {
		release, err := s.admitStream(r.Context(), telemetry.APISSE) // first: a watch begins with a list of all Leases
		if err != nil {
			return err
		}
		defer release()
		watch, err := s.leases.Watch(r.Request)
		if err != nil {
			return err
		}
		return s.follow(w, r, &subscriber{resume: &watch.After}, watch.First, watch.Encode)
	}
	var body []byte
	if kubernetes.Writes(r.Request) {
		if body, err = s.readBody(w, r); err != nil {
			return err
		}
	}
	answer, err := s.leases.Answer(r.Request, body)
	if err != nil {
		return err
	}
	data, err := json.Marshal(answer)
	if err != nil {
		return err
	}
	return s.send(w, r, data)
}
