package page

import (
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"path"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// requireKey admits ordinary reads, and other requests only with the key. It keeps the key from next.
func requireKey(key string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !ordinaryRead(r) && subtle.ConstantTimeCompare([]byte(keyOf(r)), []byte(key)) != 1 {
			refuse(w, r)
			return
		}
		r = r.Clone(r.Context())
		r.Header.Del("Authorization")
		next.ServeHTTP(w, r)
	})
}

// ordinaryRead reports whether a request changes nothing and needs only the role read, whichever certificate forwards it.
func ordinaryRead(r *http.Request) bool {
	// A target such as x:https://node/debug/settings has no path here, but would have one when it is forwarded.
	if r.Method != http.MethodGet && r.Method != http.MethodHead || !strings.HasPrefix(r.URL.Path, "/") {
		return false
	}
	for _, form := range []string{r.URL.Path, path.Clean(r.URL.Path)} {
		// A member that reads a Kubernetes Lease becomes a candidate for it.
		if first, _, _ := strings.Cut(form[1:], "/"); first == "debug" || first == "apis" {
			return false
		}
	}
	return true
}

// keyOf returns a request's bearer token, or its password for tools that take only a URL, such as go tool pprof.
// There is no cookie, because browsers send cookies to every port of a host.
func keyOf(r *http.Request) string {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	_, password, _ := r.BasicAuth()
	return password
}

// refuse answers 403, because a 401 would make a browser ask for a password and then send it by itself.
func refuse(w http.ResponseWriter, r *http.Request) {
	problem := wire.ProblemOf(core.Refuse(wire.CodeDenied, "this request needs the page's key, which changes at every start; "+
		"open the link that the command printed, or send its key as \"Authorization: Bearer KEY\""), r.URL.Path)
	w.Header().Set("Content-Type", wire.ProblemContentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(problem.Status)
	_ = json.NewEncoder(w).Encode(problem) // fails only if the caller has left
}
