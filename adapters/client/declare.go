package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// declaration is one call of Declare.
type declaration struct {
	scopes []*controlpb.ScopeSpec
	done   chan error
}

// Declare makes scopes exist for members that stand by kind or labels: one of them is elected at
// once. It asks for the same grants as standing for each scope would, and leaves those that exist as
// they are. Of a Scope only ID, Kind and Labels count here. When ctx ends or no node answers, the
// scopes may exist all the same; declaring them again does no harm.
//
// Calls at the same time share messages: thousands cost little more than one.
func (c *Client) Declare(ctx context.Context, scopes ...Scope) error {
	if n := len(scopes); n == 0 || n > core.MaxScopesPerCmd {
		return fmt.Errorf("client: Declare: %d scopes, want 1 to %d", n, core.MaxScopesPerCmd)
	}
	d := &declaration{done: make(chan error, 1)}
	for _, s := range scopes {
		d.scopes = append(d.scopes, &controlpb.ScopeSpec{Id: s.ID, Kind: s.Kind, Labels: s.Labels})
	}
	if err := c.declareSoon(d); err != nil {
		return fmt.Errorf("client: Declare: %w", err)
	}
	select {
	case err := <-d.done:
		if err != nil {
			return fmt.Errorf("client: Declare: %w", err)
		}
		return nil
	case <-ctx.Done():
		c.forgetDeclaration(d)
		return ctx.Err()
	}
}

// declareSoon has a declaration join those that wait for the answer to an earlier one.
func (c *Client) declareSoon(d *declaration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayStand(); err != nil {
		return err
	}
	c.declarations = append(c.declarations, d)
	if !c.declaring {
		c.declaring = true
		c.tasks.Go(c.declare)
	}
	return nil
}

// forgetDeclaration drops one that nobody waits for, unless it was sent: callers who give up and try again
// would fill the queue while no node can serve.
func (c *Client) forgetDeclaration(d *declaration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.declarations, d); i >= 0 {
		c.declarations = slices.Delete(c.declarations, i, i+1)
	}
}

// declare sends declarations until none waits.
func (c *Client) declare() {
	for batch := c.nextDeclarations(); len(batch) > 0; batch = c.nextDeclarations() {
		c.settle(batch)
	}
}

// settle answers declarations. All or none are accepted, so those among which one is refused are
// asked for again, half of them at a time.
func (c *Client) settle(batch []*declaration) {
	r := &controlpb.DeclareScopesRequest{RequestId: rand.Text(), OnlyNew: true}
	for _, d := range batch {
		r.Scopes = append(r.Scopes, d.scopes...)
	}
	_, err := controlpb.NewLeadershipRegistryServiceClient(c).DeclareScopes(c.ctx, r)
	if half := len(batch) / 2; half > 0 && err != nil && !unanswered(err) {
		c.settle(batch[:half])
		c.settle(batch[half:])
		return
	}
	for _, d := range batch {
		d.done <- err
	}
}

// nextDeclarations takes as many as fit into one request.
func (c *Client) nextDeclarations() []*declaration {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, scopes := 0, 0
	for n < len(c.declarations) && scopes+len(c.declarations[n].scopes) <= core.MaxScopesPerCmd {
		scopes += len(c.declarations[n].scopes)
		n++
	}
	batch := c.declarations[:n:n]
	c.declarations = c.declarations[n:]
	c.declaring = n > 0
	return batch
}
