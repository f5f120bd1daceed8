package service

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestAStatusHasTheEarliestExpiriesAndTheCA(t *testing.T) {
	all := []trust.Certificate{{Holder: trust.CA, Name: "root", Expires: time.Unix(1000, 0)}}
	for i := range int64(50) {
		all = append(all, trust.Certificate{Holder: trust.Member, Name: "billing", Address: "10.0.0.1", Expires: time.Unix(50-i, 0)})
	}
	s := &Server{o: Options{ExpiringCertificates: func() []trust.Certificate { return all }}}
	for anonymous, want := range map[bool]string{false: "billing10.0.0.1", true: ""} {
		answer := &controlpb.ReadStatusResponse{}
		s.addCertificates(access.Caller{Anonymous: anonymous}, answer)
		if got := answer.ExpiringCertificates; answer.ExpiringCertificateCount != 51 || len(got) != maxAiling ||
			got[0].ExpiresAt.Seconds != 1 || got[0].Name+got[0].Address != want || got[maxAiling-1].Name != "root" {
			t.Errorf("anonymous %v: %v", anonymous, answer)
		}
	}
}
