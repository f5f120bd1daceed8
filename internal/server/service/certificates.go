package service

import (
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// addCertificates adds the certificates that expire first to a status. Those of the node and its CA always get a place.
func (s *Server) addCertificates(reader access.Caller, answer *controlpb.ReadStatusResponse) {
	all := slices.SortedFunc(slices.Values(ifSet(s.o.ExpiringCertificates)), trust.Certificate.Compare)
	room := maxAiling
	for _, c := range all {
		if !c.Holder.Calls() {
			room--
		}
	}
	answer.ExpiringCertificateCount = uint32(len(all))
	for _, c := range all {
		if c.Holder.Calls() {
			if room--; room < 0 {
				continue
			}
			if reader.Anonymous {
				c = trust.Certificate{Holder: c.Holder, Expires: c.Expires}
			}
		}
		answer.ExpiringCertificates = append(answer.ExpiringCertificates, &controlpb.ExpiringCertificate{
			Kind: string(c.Holder), Name: c.Name, ExpiresAt: timestamppb.New(c.Expires), Address: c.Address, Serial: c.Serial, Ca: c.CA,
		})
	}
}
