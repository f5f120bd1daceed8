package main

import (
	"net/http"

	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/server/api"
	"github.com/omnirelay/leadership/internal/server/service"
)

// handlerOf serves the HTTP API, the live page and the metrics of a copy. Every request gets the role of an operator.
func handlerOf(c *direct.Copy, metrics *telemetry.Metrics, flags []string) http.Handler {
	o, caller := c.API()
	caller.Role = access.RoleOperate
	o.Metrics, o.Health = metrics, metrics.Health()
	handler := api.New(service.New(o), api.Options{Flags: flags, Metrics: metrics}).Handler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(w, r.WithContext(access.WithCaller(r.Context(), caller)))
	})
}
