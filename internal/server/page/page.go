// Package page holds the live page that every node serves at /, and a proxy for
// local browsers, which have no client certificate.
package page

import (
	"cmp"
	"embed"
	"net/http"
)

//go:embed index.html page.css *.js
var files embed.FS

// Paths maps the patterns of an [http.ServeMux] to the files that they serve.
var Paths = paths()

func paths() map[string]string {
	const index = "index.html"
	all := map[string]string{"/{$}": index}
	entries, _ := files.ReadDir(".") // an embedded directory is always readable
	for _, entry := range entries {
		if name := entry.Name(); name != index {
			all["/"+name] = name
		}
	}
	return all
}

// fileAt returns the file that is served at a path, or "".
func fileAt(path string) string { return cmp.Or(Paths[path], Paths[path+"{$}"]) }

// policy lets the page load and ask nothing but its own node, and nobody frame it.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Serve answers with one of the files.
func Serve(w http.ResponseWriter, r *http.Request, file string) {
	w.Header().Set("Content-Security-Policy", policy)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Referrer-Policy", "no-referrer")
	http.ServeFileFS(w, r, files, file)
}

// withOwnFiles serves the page from this program instead of from a node. The page then loads while all nodes are down,
// and sends the key even if the nodes run a release whose page does not.
func withOwnFiles(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		file := fileAt(r.URL.Path)
		if file == "" || r.Method != http.MethodGet {
			next(w, r)
			return
		}
		Serve(w, r, file)
	})
}
