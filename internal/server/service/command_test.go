package service

import (
	"context"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// A retry that comes too late to be recognized is refused, and told what to do.
func TestTooOldSaysWhichBaseIsGood(t *testing.T) {
	s := &Server{o: Options{Source: forgotten{}}}
	_, err := s.Execute(context.Background(), access.Caller{Name: "n"}, &logpb.Command{RequestId: "r", Base: 3})
	if err == nil || !strings.Contains(err.Error(), ": 77") {
		t.Errorf("got %v", err)
	}
}

// forgotten is a node that no longer keeps what it answered.
type forgotten struct{ Source }

func (forgotten) Do(context.Context, *logpb.Command) (*core.Result, error) {
	return &core.Result{Code: string(core.CodeTooOld), Revision: 77}, &core.Error{Code: core.CodeTooOld, Field: "base", Message: "ask anew with a base at or above"}
}
