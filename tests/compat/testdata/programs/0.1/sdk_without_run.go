// From docs/sdk.md, "Without Run", which names these calls in words.

package program

import (
	"context"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
)

func byHand(ctx context.Context, c *client.Client, s client.Scope) error {
	if err := c.Stand(s); err != nil {
		return err
	}
	for change := range c.Changes(ctx) {
		if change.Kind == core.ChangeAsked {
			c.GiveUp(change.Token)
		}
	}
	return c.Withdraw(s)
}
