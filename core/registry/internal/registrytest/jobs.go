package registrytest

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// OneHost returns a script in which session 1 is the only candidate for the scope job.
func OneHost(t *testing.T) *Script { return NewScript(t, "open a", "stand 1 scope=job declare=1") }

// Hour returns the key and options of the period that starts n hours after the Unix epoch. A script's wall clock begins at
// hour 1000, so all hours up to 1000 are timely.
func Hour(n int) string { return fmt.Sprintf("h%d schedule=1h start=%d", n, n*3600) }

// Begin makes the leader of a scope begin a key, which may be followed by options.
func (s *Script) Begin(scope, key string) *core.Result {
	s.T.Helper()
	token, _ := s.Reg.Token(scope)
	r := s.Do(fmt.Sprintf("begin %d %s %d %s", token.Session, scope, token.Fence, key))
	if r.Code != "" || r.Completed != (r.Verdict != core.KeyDue) && s.Machine().Follows(rule.JobKeys) {
		s.T.Fatalf("%s of %s: %v", key, scope, r)
	}
	return r
}

// Finish makes the leader of a scope finish its run. failure is an option such as "error=boom", or empty for a success.
func (s *Script) Finish(scope, failure string) {
	s.T.Helper()
	token, _ := s.Reg.Token(scope)
	s.OK(fmt.Sprintf("finish %d %s %d %s", token.Session, scope, token.Fence, failure))
}

// Run runs keys of the scope job to success.
func (s *Script) Run(keys ...string) {
	s.T.Helper()
	for _, key := range keys {
		if r := s.Begin("job", key); r.Completed {
			s.T.Fatalf("%s did not run: %v", key, r)
		}
		s.Finish("job", "")
	}
}
