package service

import "github.com/omnirelay/leadership/wire/controlpb"

// monitor is a [Source] that knows more about its store than its replica does, because it makes test writes.
type monitor interface {
	// StoreFindings returns what the checks of the store have shown, apart from an outage.
	StoreFindings() []*controlpb.Finding
}

func (s *Server) storeFindings() []*controlpb.Finding {
	if m, ok := s.o.Source.(monitor); ok {
		return m.StoreFindings()
	}
	return nil
}
