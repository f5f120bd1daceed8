package health

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestCertificatesWarnWithoutHoldingUpARestart(t *testing.T) {
	now := time.Unix(1e9, 0).UTC()
	in := func(days int) *timestamppb.Timestamp { return timestamppb.New(now.AddDate(0, 0, days)) }
	var views []View
	for i, name := range []string{"a", "b"} {
		views = append(views, View{Name: name, Status: &controlpb.ReadStatusResponse{Node: name, ExpiringCertificates: []*controlpb.ExpiringCertificate{
			{Kind: "member", Name: "billing", Address: fmt.Sprint("10.0.0.", i), Serial: "1f", ExpiresAt: in(3)},
			{Kind: "node", Name: name, ExpiresAt: in(5 - i)},
			{Kind: "ca", Name: "root", ExpiresAt: in(20)},
		}}})
	}
	views[0].Certificate = &x509.Certificate{NotAfter: in(5).AsTime()}
	troubles := func() (all []string) {
		for _, each := range (Advisor{}).Judge(views, now).Troubles {
			all = append(all, each.What)
		}
		return all
	}
	want := []string{"the certificate of the member billing at 10.0.0.0, 10.0.0.1 expires in 3 days (serial 1f)",
		"the certificate of b expires in 4 days", "the certificate of a expires in 5 days", `the CA "root" expires in 20 days`}
	if got := troubles(); !slices.Equal(got, want) {
		t.Errorf("the troubles are %q", got)
	}
	if v := (Advisor{OnlyNodes: true}).Judge(views, now); v.State != Healthy || len(v.Notes) != len(want) {
		t.Errorf("with --nodes: %+v", v)
	}

	for i := range 15 {
		s := views[1].Status
		s.ExpiringCertificates = append(s.ExpiringCertificates, &controlpb.ExpiringCertificate{Kind: "client", Name: fmt.Sprint(i), ExpiresAt: in(6)})
	}
	if got := troubles(); len(got) != maxCallerCertificates+4 || got[0] != want[0] || !slices.Contains(got, want[3]) || !strings.HasPrefix(got[len(got)-1], "more") {
		t.Errorf("with many callers, the troubles are %q", got)
	}
}
