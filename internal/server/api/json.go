package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire"
)

// routeOf reads from the schema how a method is reached, so that none can be forgotten here.
func (s *Server) routeOf(service string, call grpc.MethodDesc) route {
	found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + call.MethodName)) // both are generated
	m := found.(protoreflect.MethodDescriptor)
	rule := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
	rt := route{method: http.MethodPost, path: rule.GetPost(), name: routeName(call.MethodName), answer: s.operate, call: call, service: s.Operations()}
	if rule.GetGet() != "" {
		rt.method, rt.path = http.MethodGet, rule.GetGet()
	}
	fields := m.Input().Fields()
	for i := range fields.Len() {
		switch field := fields.Get(i); {
		case strings.Contains(rt.path, "{"+string(field.Name())+"}"):
			rt.variables = append(rt.variables, field)
		case rt.method == http.MethodGet:
			rt.query = append(rt.query, field)
		}
	}
	return rt
}

var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

// routeName makes leaders of ListLeaders and open-session of OpenSession.
func routeName(method string) string {
	method = strings.TrimPrefix(strings.TrimPrefix(method, "List"), "Read")
	return strings.ToLower(wordStart.ReplaceAllString(method, "$1-$2"))
}

// operate calls the operation that a request names, in this process: what authenticates and
// bounds a call stands before it, in Server.serve.
func (s *Server) operate(w http.ResponseWriter, r *request) error {
	var body []byte
	if r.Method == http.MethodPost {
		var err error
		if body, err = s.readBody(w, r); err != nil {
			return err
		}
	}
	fill := func(m any) error { return r.fill(body, m.(proto.Message)) }
	answer, err := r.route.call.Handler(r.route.service, r.Context(), fill, nil)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	return s.send(w, r, wire.JSON(answer.(proto.Message)))
}

// send writes an answer. A reader has some seconds for it, in which it could ask for any number more.
func (s *Server) send(w http.ResponseWriter, r *request, data []byte) error {
	release, err := s.Options().Gate.Limiter.Answer(access.CallerFrom(r.Context()), len(data))
	if err != nil {
		return err
	}
	defer release()
	_, _ = w.Write(append(data, '\n')) // the caller left: nobody to tell
	return nil
}

// fill reads into m what the body, headers, path and query say of its fields.
func (r *request) fill(body []byte, m proto.Message) error {
	if err := decode(body, m); err != nil {
		return err
	}
	if err := r.alias(m, "request_id", "Idempotency-Key"); err != nil {
		return err
	}
	if err := r.alias(m, "correlation_id", "X-Correlation-Id"); err != nil {
		return err
	}
	for _, field := range r.route.variables {
		inPath := r.PathValue(string(field.Name()))
		if said := m.ProtoReflect().Get(field).String(); m.ProtoReflect().Has(field) && said != inPath {
			return core.Invalid(field.JSONName(), "%s in the body, %s in the path; leave it out of the body", clip(said), clip(inPath))
		}
		if err := set(m, field, inPath); err != nil {
			return err
		}
	}
	for _, field := range r.route.query {
		text, given := r.query[field.JSONName()]
		if !given {
			continue
		}
		if field.Name() == "scope" && text == "" { // the service checks any other text, but would read this one as all scopes
			return core.ParseScopeID(text)
		}
		if err := set(m, field, text); err != nil {
			return err
		}
	}
	return nil
}

// set reads what the query or the path says of a field.
func set(m proto.Message, field protoreflect.FieldDescriptor, text string) error {
	value, _ := json.Marshal(text) // also a number may be written as a text
	if field.Kind() == protoreflect.BoolKind && (text == "true" || text == "false") {
		value = []byte(text)
	}
	one := m.ProtoReflect().New().Interface()
	err := decode(fmt.Appendf(nil, "{%q:%s}", field.JSONName(), value), one)
	proto.Merge(m, one)
	return err
}

// alias sets a field from a header that other services use for the same thing.
func (r *request) alias(m proto.Message, name protoreflect.Name, header string) error {
	values := r.Header.Values(header)
	field := m.ProtoReflect().Descriptor().Fields().ByName(name)
	if len(values) == 0 || field == nil || r.route.method == http.MethodGet { // in a read, the field is a filter
		return nil
	}
	if len(values) > 1 {
		return core.Invalid(header, "given %d times; send it once", len(values))
	}
	said := m.ProtoReflect().Get(field).String()
	if said != "" && said != values[0] {
		return core.Invalid(header, "the header is %q but %s is %q; send only one of them", clip(values[0]), field.JSONName(), clip(said))
	}
	m.ProtoReflect().Set(field, protoreflect.ValueOfString(values[0]))
	return nil
}
