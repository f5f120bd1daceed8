// Package trust names the ways in which a node can fail to enforce what its files say. Its subpackages read the keys and
// names with which internal/auth/access authenticates callers.
package trust

import (
	"strings"

	"github.com/omnirelay/leadership/internal/text/printable"
)

// Kind classifies a [Problem]. The values appear in the API and in a metric.
type Kind string

// The kinds of problems.
const (
	FileRefused   Kind = "file-refused"
	ReloadRefused Kind = "reload-refused"
	ReloadNeeded  Kind = "reload-needed"
	KeysMissing   Kind = "keys-missing"
	KeysOld       Kind = "keys-old"
	KeysNotStored Kind = "keys-not-stored"
)

// FetchFailing says that an issuer's keys cannot be fetched, but are not old yet. It is only a note in the status.
const FetchFailing Kind = "fetch-failing"

// Kinds lists the kinds that are faults, and that the metric counts.
var Kinds = []Kind{FileRefused, ReloadRefused, ReloadNeeded, KeysMissing, KeysOld, KeysNotStored}

const maxDetail = 600 // bytes

// Problem is one difference between a node's files and what it enforces.
type Problem struct {
	Kind    Kind
	Setting string // empty for the configuration as a whole
	Detail  string // one printable line
}

// Report returns err as a problem, or nothing if err is nil.
func Report(kind Kind, setting string, err error) []Problem {
	if err == nil {
		return nil
	}
	detail := strings.Join(strings.Fields(err.Error()), " ")
	return []Problem{{kind, setting, printable.Text(detail[:min(len(detail), maxDetail)])}}
}
