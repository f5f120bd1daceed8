// From docs/fencing.md, "Redis".

package program

import (
	"context"
	"github.com/omnirelay/leadership/adapters/fence/redisfence"
)

func assignInRedis(ctx context.Context, guard *redisfence.Guard, scope string, fence uint64, worker string) error {
	_, err := guard.Do(ctx, scope, fence,
		redisfence.Command{Name: "HSET", Key: guard.Key(scope, "assignment"), Args: []any{"worker", worker}})
	return err
}
