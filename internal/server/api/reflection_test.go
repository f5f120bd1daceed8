package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestReflectionListsTheService(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
		defer stop()
		c, err := grpc_reflection_v1.NewServerReflectionClient(st.dial()).ServerReflectionInfo(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Send(&grpc_reflection_v1.ServerReflectionRequest{MessageRequest: &grpc_reflection_v1.ServerReflectionRequest_ListServices{}}); err != nil {
			t.Fatal(err)
		}
		r, err := c.Recv()
		if err != nil {
			t.Fatal(err)
		}
		var all []string
		for _, s := range r.GetListServicesResponse().GetService() {
			all = append(all, s.Name)
		}
		if !strings.Contains(strings.Join(all, " "), "omnirelay.mesh.control.v1.LeadershipControlService") {
			t.Errorf("services %v", all)
		}
	})
}

// The schema is told without a credential, and not any number of times on one stream.
func TestQuestionsAboutTheSchemaAreCounted(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		limiter, err := access.NewLimiter(access.Limits{RequestsPerSecond: 1, Burst: 5, StreamsPerCaller: 100, SessionsPerMember: 4})
		if err != nil {
			t.Fatal(err)
		}
		st := newSite(t, func(o *settings) { o.Gate.Limiter = limiter })
		stream, err := grpc_reflection_v1.NewServerReflectionClient(st.dial()).ServerReflectionInfo(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		list := &grpc_reflection_v1.ServerReflectionRequest{MessageRequest: &grpc_reflection_v1.ServerReflectionRequest_ListServices{}}
		for range 10 {
			if err = stream.Send(list); err == nil {
				_, err = stream.Recv()
			}
			if err != nil {
				break
			}
		}
		if status.Code(err) != codes.ResourceExhausted {
			t.Errorf("%v, want RESOURCE_EXHAUSTED", err)
		}
	})
}
