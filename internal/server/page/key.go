package page

import (
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
)

// Readers says who may read the registry through a [Server].
type Readers int

const (
	// KeyHolders restricts reads to those who have the key. Only the page's files, the metrics and the probes are open.
	KeyHolders Readers = iota
	// LocalUsers opens ordinary reads to every user of this machine.
	LocalUsers
)

// eventsPath takes the key as a query parameter too, because a browser's EventSource cannot send a header.
const eventsPath = "/control/events/leadership"

// requireKey admits the requests that are open to everybody, and others only with the key. It keeps the key from next.
func requireKey(key string, readers Readers, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r = r.Clone(r.Context())
		given := takeKey(r)
		open := ordinaryRead(r) && (readers == LocalUsers || fileAt(r.URL.Path) != "" || slices.Contains(monitoringPaths, r.URL.Path))
		if !open && subtle.ConstantTimeCompare([]byte(given), []byte(key)) != 1 {
			refuse(w, r)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// monitoringPaths are read by programs whose configuration cannot follow a key that changes at every start.
var monitoringPaths = []string{"/metrics", "/healthz", "/readyz"}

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

// takeKey removes the key from a request, and returns it. It is the bearer token, or the password for tools that take only a URL,
// such as go tool pprof. There is no cookie, because browsers send cookies to every port of a host.
func takeKey(r *http.Request) string {
	defer r.Header.Del("Authorization")
	if query := r.URL.Query(); r.URL.Path == eventsPath && query.Has("key") {
		key := query.Get("key")
		query.Del("key")
		r.URL.RawQuery = query.Encode()
		return key
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return token
	}
	_, password, _ := r.BasicAuth()
	return password
}

// refuse answers 403, because a 401 would make a browser ask for a password and then send it by itself.
func refuse(w http.ResponseWriter, r *http.Request) {
	problem := wire.ProblemOf(&core.Error{Code: wire.CodeDenied, Field: "key", Message: "this request needs the page's key, which changes at every start; " +
		"open the link that the command printed, or send its key as \"Authorization: Bearer KEY\""}, r.URL.Path)
	w.Header().Set("Content-Type", wire.ProblemContentType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(problem.Status)
	_ = json.NewEncoder(w).Encode(problem) // fails only if the caller has left
}
