package service_test

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A form can show which of its inputs is too long, and how long it may be.
func TestATextThatIsTooLongNamesItsFieldAndLimit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.declare("job")
		s := w.nodes[0].service
		job, scopes := "job", []string{"job"}
		for _, call := range []func(*testing.T){
			withLongTexts(s.DeclareScopes, &controlpb.DeclareScopesRequest{Scopes: []*controlpb.ScopeSpec{{Id: job}}}),
			withLongTexts(s.RetireScopes, &controlpb.RetireScopesRequest{Scopes: scopes}),
			withLongTexts(s.CordonScopes, &controlpb.CordonScopesRequest{Scopes: scopes}),
			withLongTexts(s.UncordonScopes, &controlpb.UncordonScopesRequest{Scopes: scopes}),
			withLongTexts(s.Transfer, &controlpb.TransferRequest{Scope: job, ToMember: "m"}),
			withLongTexts(s.CancelTransfer, &controlpb.CancelTransferRequest{Scope: job}),
			withLongTexts(s.Cordon, &controlpb.CordonRequest{MemberId: "m"}),
			withLongTexts(s.Uncordon, &controlpb.UncordonRequest{MemberId: "m"}),
			withLongTexts(s.CordonProcess, &controlpb.CordonProcessRequest{MemberId: "m", Process: "p"}),
			withLongTexts(s.UncordonProcess, &controlpb.UncordonProcessRequest{MemberId: "m", Process: "p"}),
			withLongTexts(s.DrainZone, &controlpb.DrainZoneRequest{Zone: "z"}),
			withLongTexts(s.UndrainZone, &controlpb.UndrainZoneRequest{Zone: "z"}),
			withLongTexts(s.Rebalance, &controlpb.RebalanceRequest{}),
			withLongTexts(s.CompleteKey, &controlpb.CompleteKeyRequest{Scope: job, Key: "k"}),
			withLongTexts(s.ForgetKey, &controlpb.ForgetKeyRequest{Scope: job, Key: "k"}),
			withLongTexts(s.RemoveNode, &controlpb.RemoveNodeRequest{Name: "node-2"}),
			withLongTexts(s.MoveRegistrar, &controlpb.MoveRegistrarRequest{To: "node-1"}),
			withLongTexts(s.ReadAudit, &controlpb.ReadAuditRequest{}),
			withLongTexts(s.ExplainScope, &controlpb.ExplainScopeRequest{Scope: job}),
		} {
			call(t)
		}
	})
}

var namesALimit = regexp.MustCompile(`at most \d+|1 to \d+|use succeeded`)

// withLongTexts makes each text field of a request too long in turn.
func withLongTexts[R proto.Message, A any](call func(context.Context, R) (A, error), valid R) func(*testing.T) {
	return func(t *testing.T) {
		ctx := access.WithCaller(t.Context(), access.Caller{Name: "test", Role: access.RoleAdmin})
		fields := valid.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			field, r := fields.Get(i), proto.CloneOf(valid)
			if field.Kind() != protoreflect.StringKind || field.IsList() {
				continue
			}
			r.ProtoReflect().Set(field, protoreflect.ValueOfString(strings.Repeat("x", 300)))
			if _, err := call(ctx, r); err == nil {
				t.Errorf("%s is accepted", field.FullName())
			} else if refusal := core.AsRefusal(err); refusal.Field != field.JSONName() || !namesALimit.MatchString(refusal.Message) {
				t.Errorf("%s: %.200v", field.FullName(), err)
			}
		}
	}
}
