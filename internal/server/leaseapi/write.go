package leaseapi

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

const (
	maxManager  = 128 // bytes
	maxWarnings = 16
)

// writeRequest is a create, an update or a patch.
type writeRequest struct {
	*http.Request
	namespace, name string
	manager         string
	dryRun, force   bool
	validation      string // Ignore, Warn or Strict

	sent    *lease // of a create or an update
	patch   *patch
	unknown []string // fields that were dropped
}

func (s *Server) write(r *http.Request, body []byte) (*Response, error) {
	w := &writeRequest{Request: r, namespace: r.PathValue("namespace"), name: r.PathValue("name")}
	if err := w.decode(body); err != nil {
		return nil, err
	}
	response, err := s.change(r, w.name, w.dryRun, w.plan(s))
	if status, is := errors.AsType[*Status](err); is {
		status.Warnings = w.warnings()
	} else if err == nil {
		response.Warnings = w.warnings()
	}
	return response, err
}

func (w *writeRequest) warnings() (all []string) {
	for _, field := range w.unknown {
		if w.validation == "Warn" && len(all) < maxWarnings {
			all = append(all, "299 - "+strconv.Quote(fmt.Sprintf("unknown field %+.80q", field)))
		}
	}
	return all
}

func (w *writeRequest) decode(body []byte) (err error) {
	if w.Method == http.MethodPatch {
		if w.patch, err = decodePatch(w.Request, body); err != nil {
			return err
		}
		return w.parseOptions()
	}
	o, err := decodeBody(w.Request, body, leaseFromProtobuf)
	if err = cmp.Or(err, w.parseOptions()); err != nil {
		return err
	}
	if w.sent, w.unknown, err = toLease(o); err != nil {
		return badRequest("the body is not a valid Lease: %.200s", err.Error())
	}
	if w.validation == "Strict" && len(w.unknown) > 0 {
		return badRequest("strict decoding error: unknown field %.80q", w.unknown[0])
	}
	if m := &w.sent.Metadata; w.Method == http.MethodPost {
		if m.Name == "" && m.GenerateName != "" {
			m.Name = m.GenerateName[:min(len(m.GenerateName), 58)] + strings.ToLower(rand.Text()[:5])
		}
		w.name = m.Name
	}
	return w.checkIdentity(w.sent)
}

func (w *writeRequest) applies() bool { return w.patch != nil && w.patch.kind == typeApplyPatch }

func (w *writeRequest) parseOptions() error {
	var p problems
	q := w.URL.Query()
	agent, _, _ := strings.Cut(w.UserAgent(), "/")
	w.manager = cmp.Or(q.Get("fieldManager"), strings.ToValidUTF8(agent[:min(len(agent), maxManager)], ""), "unknown")
	w.dryRun, w.force, w.validation = p.dryRun(q["dryRun"]), isTrue(q, "force"), cmp.Or(q.Get("fieldValidation"), "Warn")
	if err := core.CheckText("", q.Get("fieldManager"), maxManager); err != nil {
		p.add("Invalid", "fieldManager", "%s", core.AsRefusal(err).Message)
	}
	if w.validation != "Ignore" && w.validation != "Warn" && w.validation != "Strict" {
		p.add("NotSupported", "fieldValidation", "unsupported value %.40q; use Ignore, Warn or Strict", w.validation)
	}
	if w.applies() && q.Get("fieldManager") == "" {
		p.add("Required", "fieldManager", "is required for an apply patch")
	}
	if w.patch != nil && !w.applies() && q.Has("force") {
		p.add("Forbidden", "force", "is allowed only for an apply patch")
	}
	kinds := map[string]string{http.MethodPost: "CreateOptions", http.MethodPut: "UpdateOptions", http.MethodPatch: "PatchOptions"}
	return p.status("meta.k8s.io", kinds[w.Method], "")
}

// dryRun reports whether the values of the option ask for a dry run.
func (p *problems) dryRun(values []string) bool {
	for _, v := range values {
		if v != "All" {
			p.add("NotSupported", "dryRun", "unsupported value %.40q; use All", v)
		}
	}
	return len(values) > 0
}

// checkIdentity refuses an object that is not the Lease that the URL names.
func (w *writeRequest) checkIdentity(l *lease) error {
	for _, f := range []struct{ field, sent, want string }{
		{"kind", cmp.Or(l.Kind, "Lease"), "Lease"}, {"apiVersion", cmp.Or(l.APIVersion, apiVersion), apiVersion},
		{"metadata.namespace", cmp.Or(l.Metadata.Namespace, w.namespace), w.namespace}, {"metadata.name", l.Metadata.Name, w.name},
	} {
		if f.sent != f.want {
			return badRequest("%s %.80q does not match the URL; use %.80q", f.field, f.sent, f.want)
		}
	}
	return nil
}

// plan returns the function that decides what the request does to a Lease.
func (w *writeRequest) plan(s *Server) func(*current) (*plan, error) {
	return func(c *current) (*plan, error) {
		next, err := w.result(c)
		if err != nil {
			return nil, err
		}
		p := &plan{lease: next, response: func(l *lease) *Response { return ok(present(w.Request, l)) }}
		if c.lease == nil {
			p.response = func(l *lease) *Response { return &Response{Code: http.StatusCreated, Body: present(w.Request, l)} }
		}
		p.action, err = s.actionOf(w, c, next)
		if err != nil && c.expiring() {
			return nil, &earlyError{err}
		} else if err != nil {
			return nil, err
		}
		if next.finalized() {
			if p.action != logpb.WriteLease_ACTION_RELEASE {
				err = s.mayDelete(w.Request, c, false)
			}
			if p.action == logpb.WriteLease_ACTION_TAKE || p.action == logpb.WriteLease_ACTION_RENEW {
				err = conflict(w.name, "removing the last finalizer deletes the Lease, so the same write cannot hold it")
			}
			p.action = logpb.WriteLease_ACTION_DELETE
		}
		return p, err
	}
}

// result returns the valid object that the request asks for, without resourceVersion and fence.
func (w *writeRequest) result(c *current) (next *lease, err error) {
	old := c.lease
	if w.Method == http.MethodPost {
		old = nil
	}
	switch {
	case w.patch == nil:
		next = w.sent.clone()
	case w.applies():
		next, err = w.applied(old)
	case old == nil:
		err = notFound(w.name)
	default:
		next, err = w.patched(c)
	}
	if err == nil {
		err = cmp.Or(w.checkIdentity(next), w.checkPreconditions(c, next))
	}
	if err != nil {
		return nil, err
	}
	w.complete(next, old)
	if !w.applies() && (old == nil || len(old.Metadata.ManagedFields) > 0) { // otherwise the first apply starts the tracking
		trackUpdate(old, next, w.manager)
	}
	if err := validate(next, old); err != nil {
		return nil, err
	}
	if old == nil && c.lease != nil {
		return nil, alreadyExists(w.name)
	}
	return next, nil
}

func (w *writeRequest) applied(old *lease) (*lease, error) {
	config := w.patch.document
	if config["kind"] != "Lease" || config["apiVersion"] != apiVersion {
		return nil, badRequest("an apply patch must set kind to Lease and apiVersion to %s", apiVersion)
	}
	if child(config, "metadata")["managedFields"] != nil {
		return nil, badRequest("an apply patch must not set metadata.managedFields")
	}
	_, unknown, err := toLease(mergePatch(nil, config))
	if err != nil {
		return nil, badRequest("invalid apply patch: %.200s", err.Error())
	}
	if len(unknown) > 0 {
		return nil, badRequest("invalid apply patch: unknown field %.80q", unknown[0])
	}
	return apply(old, config, w.manager, w.force)
}

func (w *writeRequest) patched(c *current) (next *lease, err error) {
	o, err := w.patch.applyTo(c.shown().object())
	if err != nil {
		return nil, err
	}
	var p problems
	if next, w.unknown, err = toLease(o); err != nil {
		p.add("Invalid", "patch", "the result is not a valid Lease: %.200s", err.Error())
	} else if w.validation == "Strict" && len(w.unknown) > 0 {
		p.add("Invalid", "patch", "strict decoding error: unknown field %.80q", w.unknown[0])
	}
	return next, p.status("", "", "")
}

func (w *writeRequest) checkPreconditions(c *current, next *lease) error {
	m := &next.Metadata
	switch {
	case c.lease == nil && !dnsLabel().MatchString(w.namespace) || len(w.namespace) > core.MaxScopeSegment:
		return namespaceNotFound(w.namespace)
	case w.Method == http.MethodPost && m.ResourceVersion != "":
		return badRequest("metadata.resourceVersion must not be set when a Lease is created")
	case w.Method == http.MethodPost:
	case m.UID != "" && (c.lease == nil || w.patch == nil && m.UID != c.lease.Metadata.UID):
		return conflict(w.name, "no Lease with uid %.80q exists; it may have been deleted", m.UID)
	case c.lease != nil && m.ResourceVersion != "" && m.ResourceVersion != formatNumber(c.state.Version):
		return modified(w.name)
	}
	return nil
}

// complete sets the fields that clients do not control. old is nil for a new Lease.
func (w *writeRequest) complete(next, old *lease) {
	m := &next.Metadata
	next.Kind, next.APIVersion, m.Namespace, m.ResourceVersion = "Lease", apiVersion, w.namespace, ""
	delete(m.Annotations, FenceAnnotation)
	if old == nil {
		m.UID, m.CreationTimestamp, m.DeletionTimestamp, m.DeletionGracePeriodSeconds = uidFrom(rand.Text()), timestamp(), time.Time{}, nil
		return
	}
	m.UID, m.CreationTimestamp, m.DeletionGracePeriodSeconds = cmp.Or(m.UID, old.Metadata.UID), old.Metadata.CreationTimestamp, old.Metadata.DeletionGracePeriodSeconds
	if !old.Metadata.DeletionTimestamp.IsZero() {
		m.DeletionTimestamp = old.Metadata.DeletionTimestamp
	}
}
