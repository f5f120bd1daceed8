package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// standInFor is how long, beyond its TTL, another process must lead a shard before it replaces the former owner. When all
// processes fail or stop together, the last of them inherits every shard for up to a TTL.
const standInFor = 10 * time.Second

// BecomesOwner reports whether a process has led a shard for long enough to replace its former owner.
func (p *Process) BecomesOwner(led time.Duration) bool { return led >= standInFor+p.TTL }

// JustResumed reports whether the process is just back from an outage. Loads say nothing then, because the others have not got
// their shards back yet.
func (p *Process) JustResumed() bool { return p.Resumed && p.Age < core.ColdStart }

// Succeeds reports whether a process is taken for the restart of an earlier one with its name, which is about to expire.
// Otherwise two live processes share that name.
func (p *Process) Succeeds(earlierTTL time.Duration, earlierResponds bool) bool {
	return !earlierResponds || p.Age < earlierTTL && !p.Node
}
