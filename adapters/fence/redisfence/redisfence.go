// Package redisfence checks and raises the fence of a leader in the same script as its
// effect, in Redis 6 or newer.
//
// What it promises: a script runs alone, so no effect comes after one with a
// higher fence of the same scope, among any number of processes. That holds as long as
// Redis keeps what it acknowledged: Fit looks whether it does. A fail-over to a
// replica that lags loses marks and effects alike, as Redis does; where that must not
// be, keep what is guarded in a database that waits for its standby.
package redisfence

import (
	"context"
	_ "embed"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/core"
)

//go:embed admit.lua
var admitLua string

var nothing = NewEffect("return redis.status_reply('OK')")

const maxPrefix = 128 // bytes

// Guard admits effects in one Redis, or Redis Cluster. Safe for concurrent use.
type Guard struct {
	client redis.UniversalClient
	prefix string
}

// New returns a guard whose keys begin with prefix: up to 128 bytes without braces. The
// client is its owner's to close. A script that was sent and not answered may have
// been executed; under the same fence it may be sent again if its effect may.
func New(client redis.UniversalClient, prefix string) (*Guard, error) {
	if prefix == "" || len(prefix) > maxPrefix || strings.ContainsAny(prefix, "{}") {
		return nil, fmt.Errorf("redisfence: prefix %q: want 1 to %d bytes without braces", prefix, maxPrefix)
	}
	return &Guard{client: client, prefix: prefix}, nil
}

// Key is the name of a key that may be touched under a fence of scope: in a cluster it
// lies where the scope's mark does.
func (g *Guard) Key(scope, name string) string { return g.prefix + "{" + scope + "}:" + name }

func (g *Guard) mark(scope string) string { return g.prefix + "{" + scope + "}#fence" }

// Admit raises the scope's mark to fence without an effect, or refuses with a
// *core.StaleError, or a *core.Error when scope or fence are malformed.
func (g *Guard) Admit(ctx context.Context, scope string, fence uint64) error {
	_, err := nothing.Run(ctx, g, scope, fence, nil)
	return err
}

// Effect is an effect written in Lua. It finds its keys and arguments in the tables
// keys and args, from 1, and its return value is the reply. A command that Redis refuses ends
// it, and those before stay done. It keeps everybody else waiting, so keep it short.
type Effect struct{ script *redis.Script }

// NewEffect prepares an effect, once for all its runs.
func NewEffect(lua string) *Effect { return &Effect{redis.NewScript(admitLua + lua)} }

// Run runs the effect as the scope's leader under fence, or refuses it: see Guard.Admit.
func (e *Effect) Run(ctx context.Context, g *Guard, scope string, n uint64, keys []string, args ...any) (any, error) {
	if err := fence.Check(scope, n); err != nil {
		return nil, err
	}
	reply, err := e.script.Run(ctx, g.client, append([]string{g.mark(scope)}, keys...), append([]any{strconv.FormatUint(n, 10)}, args...)...).Result()
	if err != nil {
		stale := &core.StaleError{Scope: scope, Fence: n}
		if found, _ := fmt.Sscanf(err.Error(), "STALEFENCE %d", &stale.Required); found == 1 {
			return nil, stale
		}
	}
	return reply, err
}
