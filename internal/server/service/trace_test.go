package service

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
)

func TestAValidTraceparentFillsAnEmptyCorrelationID(t *testing.T) {
	const valid = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01"
	s := &Server{o: Options{Source: forgotten{}}}
	for _, tc := range []struct{ headers, own, want string }{
		{valid, "", valid}, {valid, "own", "own"}, {"01" + valid[2:] + "-more", "", "01" + valid[2:]},
		{"", "", ""}, {valid + " " + valid, "", ""}, {valid + "-more", "", ""}, {"ff" + valid[2:], "", ""},
		{strings.ToUpper(valid), "", ""}, {"00-" + strings.Repeat("0", 32) + valid[35:], "", ""},
	} {
		values := strings.Fields(tc.headers)
		for _, ctx := range []context.Context{WithTrace(t.Context(), values), metadata.NewIncomingContext(t.Context(), metadata.MD{TraceHeader: values})} {
			c := &logpb.Command{CorrelationId: tc.own, Base: 3}
			if _, _ = s.Execute(ctx, access.Caller{}, c); c.CorrelationId != tc.want {
				t.Errorf("%+v: got %q", tc, c.CorrelationId)
			}
		}
	}
}
