package signing

import (
	"crypto/ed25519"
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

func TestURLKeysKeepTheirIntervals(t *testing.T) {
	s := newSite(t)
	e := newEndpoint(s)
	keys, err := NewURLKeys(URLOptions{URL: e.URL, TLS: e.Client().Transport.(*http.Transport).TLSClientConfig, MaxAge: 3 * time.Second, MinRefresh: time.Second, Now: s.clock.now})
	s.must(err)
	defer keys.Close()
	published := s.signer.Public().Keys[0]
	for i, step := range []struct {
		wait time.Duration
		kid  string
	}{{0, published.KeyID}, {time.Second, "unknown"}, {6 * time.Second, published.KeyID}} {
		s.clock.advance(step.wait)
		key, err := keys.Key(t.Context(), step.kid)
		if refused, is := errors.AsType[*TokenError](err); step.kid == "unknown" && (!is || refused.Reason != UnknownKey) {
			t.Errorf("an unknown key: %v", err)
		} else if step.kid != "unknown" && !key.Equal(published.Key.(ed25519.PublicKey)) {
			t.Errorf("another key: %v", err)
		}
		s.wantFetches(e, int64(i+1))
	}
	for _, bad := range []URLOptions{{URL: s.file}, {URL: "http" + strings.TrimPrefix(e.URL, "https")}, {URL: e.URL, MaxAge: -1}} {
		if keys, err := NewURLKeys(bad); err == nil || keys != nil {
			t.Errorf("%+v is accepted", bad)
		}
	}
}

func TestKeysFileLeewayAndID(t *testing.T) {
	s := newSite(t)
	s.must(os.WriteFile(s.file+".public", s.signer.PublicJSON(), 0o600))
	keys, err := OpenKeysFile(s.file+".public", nil)
	s.must(err)
	claims := lead()
	claims.ID = "mine"
	token := s.sign(claims)
	s.clock.advance(DefaultLife + time.Minute)
	for leeway, valid := range map[time.Duration]bool{0: false, 2 * time.Minute: true} {
		v, err := NewVerifier(VerifierOptions{Cluster: "demo", Keys: keys, Leeway: leeway, Now: s.clock.now})
		s.must(err)
		if got, err := v.Verify(t.Context(), token); (err == nil && got.ID == "mine") != valid {
			t.Errorf("leeway %v: %+v, %v", leeway, got, err)
		}
	}
	_, err = NewVerifier(VerifierOptions{Cluster: "demo", Keys: keys, Leeway: time.Hour})
	wantError(t, err, "leeway")
	claims.ID = strings.Repeat("x", 129)
	_, err = s.signer.Sign(claims)
	wantError(t, err, "jti")
}
