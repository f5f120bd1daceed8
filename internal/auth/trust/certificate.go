package trust

import (
	"cmp"
	"time"
)

// Holder says whose certificate a [Certificate] is.
type Holder string

// The holders of certificates.
const (
	CA     Holder = "ca"
	Node   Holder = "node"
	Member Holder = "member"
	Client Holder = "client"
)

// Calls reports whether the holder is a caller of the API, of which a cluster can have thousands.
func (h Holder) Calls() bool { return h != CA && h != Node }

// Certificate describes a certificate that is in use.
type Certificate struct {
	Holder  Holder
	Name    string
	Expires time.Time

	// The remaining fields are set only for callers.
	Address string // the IP address that it is used from
	Serial  string // in hexadecimal
	CA      string // the subject of its CA, if that expires first
}

// Compare orders certificates by their expiry. The uses of one certificate are adjacent.
func (c Certificate) Compare(d Certificate) int {
	return cmp.Or(c.Expires.Compare(d.Expires), cmp.Compare(c.Holder, d.Holder), cmp.Compare(c.Name, d.Name),
		cmp.Compare(c.Serial, d.Serial), cmp.Compare(c.Address, d.Address))
}
