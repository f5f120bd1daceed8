// From README.md, "What it promises".

package program

import (
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/core"
)

func act(host *host.Host, guard *core.Guard, scope string) (bool, error) {
	token, ok := host.Holds("shard/mesh.demo/07")
	err := guard.Admit(scope, token.Fence)
	return ok, err
}
