// From docs/fencing.md, "A service" and "The leader's side".

package program

import (
	"context"
	"github.com/omnirelay/leadership/adapters/fence"
	"google.golang.org/grpc"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
)

func serve(ctx context.Context, dir string, assign func(http.ResponseWriter, *http.Request), held func(context.Context) error) []any {
	marks, err := fence.OpenFile(filepath.Join(dir, "marks"))
	if err != nil {
		panic(err)
	}
	defer func() { _ = marks.Close() }()
	guard, err := fence.New(ctx, fence.Options{Marks: marks})
	scope := func(r *http.Request) (string, error) { return strings.TrimPrefix(r.URL.Path, "/"), nil }
	web := httptest.NewServer(guard.Handler(http.HandlerFunc(assign), scope))
	rules := fence.Rules{Methods: map[string]fence.Rule{"/grpc.health.v1.Health/": {Open: true}}}
	server := grpc.NewServer(
		grpc.UnaryInterceptor(guard.UnaryServerInterceptor(rules)),
		grpc.StreamInterceptor(guard.StreamServerInterceptor(rules)))
	client := &http.Client{Transport: fence.Transport(http.DefaultTransport)}
	return []any{web, server, client,
		grpc.WithUnaryInterceptor(fence.UnaryClientInterceptor(fence.HeldBy(held))),
		grpc.WithStreamInterceptor(fence.StreamClientInterceptor(fence.HeldBy(held)))}
}
