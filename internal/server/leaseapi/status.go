package leaseapi

import (
	"fmt"
	"net/http"
	"strings"
)

// Status is the Kubernetes object that reports the result of a request. As an error, it is a refusal.
type Status struct {
	Kind       string   `json:"kind"`
	APIVersion string   `json:"apiVersion"`
	Metadata   struct{} `json:"metadata"`
	Status     string   `json:"status"`
	Message    string   `json:"message,omitempty"`
	Reason     string   `json:"reason,omitempty"`
	Details    *details `json:"details,omitempty"`
	Code       int      `json:"code,omitempty"`
	Warnings   []string `json:"-"` // values of Warning headers
}

type details struct {
	Name   string  `json:"name,omitempty"`
	Group  string  `json:"group,omitempty"`
	Kind   string  `json:"kind,omitempty"`
	UID    string  `json:"uid,omitempty"`
	Causes []cause `json:"causes,omitempty"`
}

type cause struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	Field   string `json:"field,omitempty"`
}

func (s *Status) Error() string { return s.Message }

// Failure returns a refusal with the usual reason for an HTTP status code.
func Failure(code int, message string) *Status {
	reason := strings.ReplaceAll(http.StatusText(code), " ", "")
	switch code {
	case http.StatusGone:
		reason = "Expired"
	case http.StatusUnprocessableEntity:
		reason = "Invalid"
	case http.StatusInternalServerError:
		reason = "InternalError"
	case http.StatusGatewayTimeout:
		reason = "Timeout"
	}
	return &Status{Kind: "Status", APIVersion: "v1", Status: "Failure", Message: message, Reason: reason, Code: code}
}

func badRequest(format string, args ...any) *Status {
	return Failure(http.StatusBadRequest, fmt.Sprintf(format, args...))
}

// leaseFailure returns a refusal that concerns one Lease.
func leaseFailure(code int, name, format string, args ...any) *Status {
	s := Failure(code, fmt.Sprintf("leases.%s %.253q ", group, name)+fmt.Sprintf(format, args...))
	s.Details = &details{Name: name, Group: group, Kind: "leases"}
	return s
}

func notFound(name string) *Status { return leaseFailure(http.StatusNotFound, name, "not found") }

func alreadyExists(name string) *Status {
	s := leaseFailure(http.StatusConflict, name, "already exists")
	s.Reason = "AlreadyExists"
	return s
}

func conflict(name, format string, args ...any) *Status {
	return leaseFailure(http.StatusConflict, name, "was not changed: "+format, args...)
}

func modified(name string) *Status {
	return conflict(name, "the object has been modified; read it again and repeat your change")
}

func expired() *Status {
	return Failure(http.StatusGone, "too old resource version: the changes after it are no longer kept; list the Leases again")
}

// problems collects the invalid fields of an object.
type problems []cause

func (p *problems) add(reason, field, format string, args ...any) {
	*p = append(*p, cause{Reason: "FieldValue" + reason, Field: field, Message: fmt.Sprintf(format, args...)})
}

// status returns the refusal of an object, or nil if there are no problems. kind is empty for a patch.
func (p problems) status(group, kind, name string) error {
	if len(p) == 0 {
		return nil
	}
	var texts []string
	for _, c := range p {
		texts = append(texts, c.Field+": "+c.Message)
	}
	s := Failure(http.StatusUnprocessableEntity, strings.Join(texts, ", "))
	if kind != "" {
		s.Message = fmt.Sprintf("%s.%s %.253q is invalid: %s", kind, group, name, s.Message)
	}
	s.Details = &details{Name: name, Group: group, Kind: kind, Causes: p}
	return s
}
