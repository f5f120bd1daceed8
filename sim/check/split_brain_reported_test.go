package check

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func TestSplitBrainIsDueOnlyWhileTheClaimIsRepeated(t *testing.T) {
	var c caught
	x := NewSplitBrainReported(c.report, 3*time.Second)
	claim := core.Claim{Scope: "a", Fence: 7}
	x.Claims(0, 1, 2*time.Second, "m1", claim)
	x.Claims(sec, 1, 2*time.Second, "m1", claim)
	x.Check(6 * sec)
	c.want(t, SplitBrainReportedProperty, 0)
	x.Claims(6*sec, 1, 2*time.Second, "m1", claim)
	x.Check(6 * sec)
	c.want(t, SplitBrainReportedProperty, 1)
}
