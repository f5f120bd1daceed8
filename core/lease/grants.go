package lease

import "github.com/omnirelay/leadership/core"

// grants are what a member leads. A change costs the same however many there are.
type grants struct {
	all []core.Grant   // in an order that depends only on the changes
	at  map[string]int // by scope, the index in all
}

func (s *grants) get(scope string) (g core.Grant, held bool) {
	i, held := s.at[scope]
	if held {
		g = s.all[i]
	}
	return g, held
}

func (s *grants) put(g core.Grant) {
	if i, held := s.at[g.Scope]; held {
		s.all[i] = g
		return
	}
	if s.at == nil {
		s.at = map[string]int{}
	}
	s.at[g.Scope], s.all = len(s.all), append(s.all, g)
}

// remove puts the last grant in the place of one that is held.
func (s *grants) remove(scope string) {
	i, last := s.at[scope], s.all[len(s.all)-1]
	s.all[i], s.at[last.Scope] = last, i
	s.all = s.all[:len(s.all)-1]
	delete(s.at, scope)
}

// sorted lists the tokens by scope.
func (s *grants) sorted() []core.Token {
	tokens := make([]core.Token, 0, len(s.all))
	for _, scope := range core.SortedKeys(s.at) {
		tokens = append(tokens, s.all[s.at[scope]].Token)
	}
	return tokens
}
