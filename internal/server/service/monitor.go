package service

import "github.com/omnirelay/leadership/wire/controlpb"

// Monitor is a [Source] that knows more about its store than its replica does, because it makes test writes.
type Monitor interface {
	// StoreFindings returns what the test writes have shown, apart from an outage.
	StoreFindings() []*controlpb.Finding
}

func (s *Server) storeFindings() []*controlpb.Finding {
	if m, ok := s.o.Source.(Monitor); ok {
		return m.StoreFindings()
	}
	return nil
}
