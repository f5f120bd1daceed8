package witness

import (
	"crypto/rand"
	"encoding/hex"
	"maps"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

const keyBytes = 32

// Key is the secret that ends a process's sessions. Only the process and its witness know it.
type Key string

// NewKey returns a random key.
func NewKey() Key {
	var secret [keyBytes]byte
	rand.Read(secret[:])
	return Key(hex.EncodeToString(secret[:]))
}

// ValidKey reports whether text has the form of a key.
func ValidKey(text string) bool {
	return len(text) == 2*keyBytes && strings.Trim(text, "0123456789abcdef") == ""
}

// Label returns a copy of a session's labels with the key's digest added. Labels that have no room for it are returned
// unchanged, and the session then ends by its lease.
func (k Key) Label(labels map[string]string) map[string]string {
	if len(labels) >= core.MaxLabels {
		return labels
	}
	labelled := map[string]string{}
	maps.Copy(labelled, labels)
	labelled[registry.ExitDigestLabel] = registry.ExitDigest(string(k))
	return labelled
}
