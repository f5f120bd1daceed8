package node

import (
	"log/slog"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/signing"
)

// newGate recognizes callers and counts what they take, as the configuration says.
func newGate(c *config.Config, logger *slog.Logger) (access.Gate, error) {
	limiter, err := access.NewLimiter(accessLimits(c))
	if err != nil {
		return access.Gate{}, err
	}
	authenticator, err := access.New(accessOptions(c, logger))
	return access.Gate{Authenticator: authenticator, Limiter: limiter}, err
}

func accessOptions(c *config.Config, logger *slog.Logger) access.Options {
	a := c.Access
	return access.Options{Cluster: c.ClusterID, AnonymousRead: a.AnonymousRead, Entries: a.Grants, Bearer: a.Bearer, Logger: logger}
}

func accessLimits(c *config.Config) access.Limits {
	l := c.Limits
	return access.Limits{RequestsPerSecond: l.RequestsPerSecond, Burst: l.Burst, StreamsPerCaller: l.StreamsPerCaller, SessionsPerMember: l.SessionsPerMember}
}

// newSigner signs tokens when the configuration names keys; nil otherwise.
func newSigner(c *config.Config, logger *slog.Logger) (*signing.Signer, error) {
	if c.Tokens.Keys == "" {
		return nil, nil
	}
	return signing.OpenSigner(signing.SignerOptions{File: c.Tokens.Keys, Cluster: c.ClusterID, Life: c.Tokens.Lifetime, Logger: logger})
}
