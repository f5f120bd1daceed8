package service

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/text/secret"
)

// maskSecrets keeps the credentials in a caller's free text out of the log, which can never be edited.
func maskSecrets(c *logpb.Command) {
	c.Why = secret.Field(c.Why, core.MaxWhy)
	for _, o := range c.GetResign().GetFinished() {
		o.Error = secret.Field(o.Error, core.MaxRunError)
	}
}
