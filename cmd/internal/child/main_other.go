//go:build !unix

package child

import (
	"fmt"
	"net/http"
	"os"
)

// Main fails, because the channel needs Unix sockets.
func Main([]string, http.Handler) int {
	fmt.Fprintln(os.Stderr, "the packages support direct mode only on Unix systems; use a cluster, or omnirelay run")
	return 1
}
