package devcluster

import (
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/system/lifeline"
)

// Started reports whether leaderd dev has started this process as the node that c configures. The cluster's id alone would
// not do, because a real cluster may be named dev.
func Started(c *config.Config) bool { return c.ClusterID == devClusterID && lifeline.Attached() }
