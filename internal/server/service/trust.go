package service

import (
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// trustProblems gives anonymous readers no details, which name files and URLs.
func (s *Server) trustProblems(caller access.Caller) (all []*controlpb.TrustProblem) {
	for _, p := range ifSet(s.o.TrustProblems) {
		if caller.Anonymous {
			p.Detail = ""
		}
		all = append(all, &controlpb.TrustProblem{Kind: string(p.Kind), Setting: p.Setting, Detail: p.Detail})
	}
	return all
}
