// From docs/sdk.md, "Watching".

package program

import (
	"context"
	"fmt"
	"github.com/omnirelay/leadership/adapters/client"
)

func watch(ctx context.Context, c *client.Client) {
	for event, err := range c.Events(ctx, client.Watch{Scope: "billing/nightly"}) {
		fmt.Println(event, err)
	}
}
