package service_test

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestDeclareShardsChecksGrantsAndCounts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		all := w.nodes[0].member("all")
		for _, c := range []struct {
			by              *caller
			name            string
			count, declared uint32
			want            codes.Code
		}{
			{w.nodes[0].client(transport.RoleRead), "orders", 2, 0, codes.PermissionDenied},
			{w.nodes[0].member("worker-1"), "orders", 2, 0, codes.PermissionDenied},
			{all, "", 2, 0, codes.InvalidArgument},
			{all, "a/b", 2, 0, codes.InvalidArgument},
			{all, "orders", 0, 0, codes.InvalidArgument},
			{all, "orders", 10_001, 0, codes.InvalidArgument},
			{all, "orders", 3, 3, codes.OK},
			{all, "orders", 5, 3, codes.OK},
		} {
			answer, err := controlpb.NewLeadershipShardServiceClient(c.by.conn).DeclareShards(w.ctx(), &controlpb.DeclareShardsRequest{Name: c.name, Count: c.count})
			if status.Code(err) != c.want || answer.GetSummary().GetScopes() != c.declared {
				t.Errorf("%+v: %v, %v", c, answer, err)
			}
		}
	})
}
