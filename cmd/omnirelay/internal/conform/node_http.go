package conform

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

func (n *node) routes() http.Handler {
	const session = "POST /control/sessions/{session}/"
	mux := http.NewServeMux()
	mux.Handle("POST /control/sessions", route(n, n.OpenSession))
	mux.Handle(session+"keepalive", route(n, n.KeepAlive))
	mux.Handle(session+"await", route(n, n.AwaitView))
	mux.Handle(session+"close", route(n, n.CloseSession))
	mux.Handle(session+"stand", route(n, n.Stand))
	mux.Handle(session+"withdraw", route(n, n.Withdraw))
	mux.Handle(session+"resign", route(n, n.Resign))
	mux.Handle(session+"begin", route(n, n.BeginRun))
	mux.Handle("POST /control/jobs/take", route(n, n.TakeRun))
	mux.Handle("POST /control/jobs/await", route(n, n.AwaitKey))
	mux.Handle("GET /control/waiting", route(n, n.ExplainWait))
	mux.Handle("POST /control/scopes/declare", route(n, n.DeclareScopes))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, r, core.Refuse(core.CodeUnsupported, "the conformance suite does not serve this call"))
	})
	return mux
}

// route serves a call as JSON.
func route[Request, Response proto.Message](n *node, call func(context.Context, Request) (Response, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx := withConnection(r.Context(), r.TLS)
		var none Request
		request := none.ProtoReflect().Type().New()
		err := decode(w, r, request)
		if err == nil {
			err = n.admit(ctx)
		}
		var response Response
		if err == nil {
			response, err = call(ctx, request.Interface().(Request))
		}
		if err != nil {
			refuse(w, r, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(wire.JSON(response))
	}
}

// decode fills m from the body, the path and the headers.
func decode(w http.ResponseWriter, r *http.Request, m protoreflect.Message) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err == nil && len(body) > 0 {
		err = protojson.Unmarshal(body, m.Interface())
	}
	if err != nil {
		return core.Invalid("body", "%v", err)
	}
	fields := m.Descriptor().Fields()
	if id, err := strconv.ParseUint(r.PathValue("session"), 10, 64); err == nil {
		m.Set(fields.ByName("session"), protoreflect.ValueOfUint64(id))
	}
	if key, field := r.Header.Get("Idempotency-Key"), fields.ByName("request_id"); key != "" && field != nil {
		m.Set(field, protoreflect.ValueOfString(key))
	}
	return nil
}

func refuse(w http.ResponseWriter, r *http.Request, err error) {
	problem := wire.ProblemOf(err, r.URL.Path)
	w.Header().Set("Content-Type", wire.ProblemContentType)
	w.WriteHeader(problem.Status)
	_ = json.NewEncoder(w).Encode(problem)
}
