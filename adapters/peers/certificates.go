package peers

import (
	"log/slog"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// Certificates are a node's certificate, key and CAs. They are read again when their files change.
type Certificates = transport.Certificates

// LoadCertificates reads the files, and fails if they cannot be used now. Later failures go to logger, which may be nil.
func LoadCertificates(files transport.Files, logger *slog.Logger) (*Certificates, error) {
	return transport.LoadCertificates(files, logger)
}

// Limits bound what callers can take from a listener. The zero value selects the defaults.
type Limits = transport.Limits
