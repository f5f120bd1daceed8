package witness

import (
	"context"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

func TestAStandbyResolvesAllNodesInAdvance(t *testing.T) {
	first, second := resolvetest.New(t), resolvetest.New(t)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	(&Standby{Cluster: func() Cluster { return Cluster{Endpoints: []string{first.Host + ":1", second.Host + ":1"}} }}).Run(stopped)
	poll.Until(t, "a query for each node", func() bool { return first.Asked() && second.Asked() })
}
