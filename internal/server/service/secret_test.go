package service

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// Clients cut an error before they send it. Wherever the cut falls, the command has no password, and stays valid.
func TestNoPasswordIsProposed(t *testing.T) {
	s := &Server{o: Options{Source: forgotten{}}}
	for padding := range core.MaxRunError {
		text := strings.Repeat(".", padding) + "postgres://u:ZZ@db/app"
		resign := &logpb.Resign{Session: 1, Finished: []*logpb.RunOutcome{{Scope: "s", Fence: 1, Error: core.RunError(text)}}}
		resign.GivenUp = []*logpb.Leadership{{Scope: "s", Fence: 1}}
		c := &logpb.Command{RequestId: "r", Base: 1, Why: text, Kind: &logpb.Command_Resign{Resign: resign}}
		_, _ = s.Execute(t.Context(), access.Caller{Name: "n"}, c)
		if err := registry.ValidateCommand(c); err != nil || strings.Contains(c.String(), "Z") {
			t.Fatalf("%v: %v", c, err)
		}
	}
}
