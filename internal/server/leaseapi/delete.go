package leaseapi

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/omnirelay/leadership/core/logpb"
)

// deleteOptions are the options that have an effect. Nothing depends on a Lease, so there is nothing to propagate.
type deleteOptions struct {
	Preconditions struct {
		UID             *string `json:"uid"`
		ResourceVersion *string `json:"resourceVersion"`
	} `json:"preconditions"`
	DryRun []string `json:"dryRun"`
}

func parseDeleteOptions(r *http.Request, body []byte) (*deleteOptions, error) {
	o := &deleteOptions{DryRun: r.URL.Query()["dryRun"]}
	if len(body) > 0 {
		sent, err := decodeBody(r, body, deleteOptionsFromProtobuf)
		if err != nil {
			return nil, err
		}
		inQuery := o.DryRun
		o.DryRun = nil
		if err := json.Unmarshal(encode(sent), o); err != nil {
			return nil, badRequest("the body is not valid DeleteOptions: %.200s", err.Error())
		}
		o.DryRun = append(o.DryRun, inQuery...)
	}
	var p problems
	p.dryRun(o.DryRun)
	return o, p.status("meta.k8s.io", "DeleteOptions", "")
}

func (s *Server) delete(r *http.Request, body []byte) (*Response, error) {
	o, err := parseDeleteOptions(r, body)
	if err != nil {
		return nil, err
	}
	if r.Pattern == oneLease {
		return s.deleteOne(r, r.PathValue("name"), o)
	}
	found, err := s.page(r)
	if err != nil {
		return nil, err
	}
	var refused error
	for _, l := range found.Items {
		_, err := s.deleteOne(r, l.Metadata.Name, o)
		if status, is := errors.AsType[*Status](err); !is && err != nil {
			return nil, err
		} else if is && status.Code != http.StatusNotFound {
			refused = err // the other Leases are still deleted
		}
	}
	if refused != nil {
		return nil, refused
	}
	return ok(found), nil
}

// deleteOne deletes a Lease. One with finalizers is only marked, and the write that removes the last one deletes it.
func (s *Server) deleteOne(r *http.Request, name string, o *deleteOptions) (*Response, error) {
	uid, version := o.Preconditions.UID, o.Preconditions.ResourceVersion
	return s.change(r, name, len(o.DryRun) > 0, func(c *current) (*plan, error) {
		switch {
		case c.lease == nil:
			return nil, notFound(name)
		case uid != nil && *uid != c.lease.Metadata.UID:
			return nil, failedPrecondition(name, "uid", *uid)
		case version != nil && *version != formatNumber(c.state.Version):
			return nil, failedPrecondition(name, "resourceVersion", *version)
		}
		p := &plan{action: logpb.WriteLease_ACTION_DELETE, lease: c.lease.clone(), response: deleted}
		if m := &p.lease.Metadata; len(m.Finalizers) > 0 {
			if m.DeletionTimestamp.IsZero() {
				m.DeletionTimestamp, m.DeletionGracePeriodSeconds = timestamp(), new(int64(0))
			}
			p.action, p.response = logpb.WriteLease_ACTION_STORE, func(l *lease) *Response { return ok(l) }
		}
		return p, s.mayDelete(r, c, version != nil)
	})
}

func failedPrecondition(name, field, want string) *Status {
	s := conflict(name, "its %s is not %.80q; read it again", field, want)
	s.Details.Kind = "Lease"
	return s
}

func deleted(l *lease) *Response {
	return ok(&Status{Kind: "Status", APIVersion: "v1", Status: "Success", Details: &details{Name: l.Metadata.Name, Group: group, Kind: "leases", UID: l.Metadata.UID}})
}
