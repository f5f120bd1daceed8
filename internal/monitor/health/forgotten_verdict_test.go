package health

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestForgottenKeysAreOneWarningThatNamesTheJobs(t *testing.T) {
	l := loss{first: time.Now(), certain: true}
	status := &controlpb.ReadStatusResponse{Findings: []*controlpb.Finding{l.finding("mail"), l.finding("bills")}}
	v := Advisor{}.Judge([]View{{Name: "a", Status: status}}, noon)
	if len(v.Troubles) != 1 || !strings.HasSuffix(v.Troubles[0].What, "in mail and bills") || v.Troubles[0].Todo == "" || len(v.Series()) != 2 || v.Fails() {
		t.Errorf("got the troubles %v and the series %v", v.Troubles, v.Series())
	}
}
