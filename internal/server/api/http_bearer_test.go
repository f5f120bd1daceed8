package api

import (
	"crypto/ed25519"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// issuer signs bearer tokens of a site.
type issuer struct {
	signer jose.Signer
	file   string // with the public key
}

func newIssuer(t *testing.T) issuer {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: jose.JSONWebKey{Key: private, KeyID: "k"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	data, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k", Algorithm: "EdDSA", Use: "sig"}}})
	if err != nil {
		t.Fatal(err)
	}
	i := issuer{signer, filepath.Join(t.TempDir(), "keys.json")}
	if err := os.WriteFile(i.file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return i
}

func (i issuer) token(t *testing.T, subject string, ends time.Time, roles ...string) string {
	t.Helper()
	text, err := jwt.Signed(i.signer).Claims(jwt.Claims{Subject: subject, Audience: jwt.Audience{"demo"}, Expiry: jwt.NewNumericDate(ends)}).
		Claims(map[string]any{"roles": roles}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + text
}

func TestBearerTokens(t *testing.T) {
	i := newIssuer(t)
	st := newLoopbackSite(t, func(o *settings) {
		o.Gate = apitest.NewGate(t, access.Options{Bearer: access.Bearer{JWKS: i.file}}, apitest.Plenty)
	})
	for protocol, c := range map[string]*http.Client{http1: st.client(http1), http2: st.client(http2), http3: st.client(http3)} {
		header := map[string]string{"Authorization": i.token(t, "alice", time.Now().Add(time.Minute), "mesh.read")}
		if resp, text := st.do(c, http.MethodGet, "/control/scopes", header, nil); resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %d %s", protocol, resp.StatusCode, text)
		}
		if _, caller := st.service.last(); caller.Name != "bearer/alice" || caller.Role != access.RoleRead {
			t.Errorf("%s: as %+v", protocol, caller)
		}
	}
	header := map[string]string{"Authorization": i.token(t, "bob", time.Now().Add(time.Minute))}
	if resp, text := st.do(st.client(http2), http.MethodGet, "/control/held", header, nil); resp.StatusCode != http.StatusForbidden {
		t.Errorf("a token without roles: %d %s", resp.StatusCode, text)
	}
}

// No operation asks whether its caller may read: admit has, on either protocol.
func TestATokenWithoutRolesGetsNowhere(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		i := newIssuer(t)
		st := newSite(t, withAPI, func(o *settings) {
			o.Gate = apitest.NewGate(t, access.Options{Bearer: access.Bearer{JWKS: i.file}}, apitest.Plenty)
		})
		token := i.token(t, "bob", time.Now().Add(time.Minute))
		for _, rt := range st.server.routes() {
			header := map[string]string{"Authorization": token, "Content-Type": "application/json"}
			if resp, text := st.do(st.client(http2), rt.method, variable.ReplaceAllString(rt.path, "1"), header, nil); !rt.always && resp.StatusCode != http.StatusForbidden {
				t.Errorf("%s %s: %d %s", rt.method, rt.path, resp.StatusCode, text)
			}
		}
		conn, ctx := st.dial(), metadata.AppendToOutgoingContext(t.Context(), "authorization", token)
		methods := []string{controlpb.LeadershipControlService_Subscribe_FullMethodName, controlpb.LeadershipMemberService_Attach_FullMethodName}
		for _, desc := range service.Schema {
			for _, m := range desc.Methods {
				methods = append(methods, "/"+desc.ServiceName+"/"+m.MethodName)
			}
		}
		for _, method := range methods {
			if err := conn.Invoke(ctx, method, &emptypb.Empty{}, &emptypb.Empty{}); status.Code(err) != codes.PermissionDenied {
				t.Errorf("%s: %v", method, err)
			}
		}
	})
}

// Whom the gate admits under a name is no stranger any more, and cannot lose its connection
// to whoever comes.
func TestWhoIsAStranger(t *testing.T) {
	i := newIssuer(t)
	st := newLoopbackSite(t, func(o *settings) {
		o.Gate = apitest.NewGate(t, access.Options{Bearer: access.Bearer{JWKS: i.file}}, apitest.Plenty)
	})
	good := map[string]string{"Authorization": i.token(t, "alice", time.Now().Add(time.Minute), "mesh.read")}
	bad := map[string]string{"Authorization": newIssuer(t).token(t, "alice", time.Now().Add(time.Minute), "mesh.read")}
	for n, protocol := range protocols {
		st.do(st.client(protocol), http.MethodGet, "/healthz", nil, nil)
		st.do(st.client(protocol), http.MethodGet, "/control/held", bad, nil)
		st.do(st.client(protocol), http.MethodGet, "/control/held", good, nil)
		st.do(st.client(protocol, st.Pair(st.Authority.IssueClient(transport.RoleRead))), http.MethodGet, "/control/held", nil, nil)
		if got := st.front.Stats(); got.Known != 2*(n+1) || got.Strangers != 2*(n+1) {
			t.Errorf("%s: %+v, want %d of either", protocol, got, 2*(n+1))
		}
	}
}

// A stream does not outlast what let its reader in.
func TestAStreamEndsWithItsCredential(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		i := newIssuer(t)
		st := newSite(t, func(o *settings) {
			o.Gate = apitest.NewGate(t, access.Options{Bearer: access.Bearer{JWKS: i.file}}, apitest.Plenty)
		})
		ends := time.Now().Add(2 * time.Second)
		r := &reader{site: st, authorization: i.token(t, "alice", ends.Add(-access.Leeway), "mesh.read")}
		r.open(st.client(http2), "")
		r.want(t, "OBSERVED snapshot-end")
		for r.lines.Scan() {
		}
		if err := r.lines.Err(); err != nil {
			t.Errorf("ended by %v, want a clean end", err)
		}
		if time.Now().Before(ends.Truncate(time.Second)) {
			t.Error("it ended before the credential")
		}
	})
}
