package health

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func withTrustProblem(kind trust.Kind) *controlpb.ReadStatusResponse {
	return &controlpb.ReadStatusResponse{TrustProblems: []*controlpb.TrustProblem{{Kind: string(kind), Setting: "sso", Detail: "the cause"}}}
}

func TestOldKeysComeWithTheWaysToRevokeThem(t *testing.T) {
	wantTroubles(t, withTrustProblem(trust.KeysOld), "publish a new key, remove the issuer, or discard the stored keys")
}

func TestAFailingFetchIsOnlyANote(t *testing.T) {
	v := wantTroubles(t, withTrustProblem(trust.FetchFailing))
	if v.State != Healthy || len(v.Notes) != 1 || !strings.Contains(v.Notes[0], "sso") || !strings.HasSuffix(v.Notes[0], "the cause") {
		t.Errorf("got %v with the notes %q, want a healthy cluster and a note with the issuer and the cause", v.State, v.Notes)
	}
}
