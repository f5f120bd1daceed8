package service

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

func TestWhichCopiesAnUpgradeStops(t *testing.T) {
	full := map[string]string{}
	for i := range core.MaxLabels {
		full[fmt.Sprint("l", i)] = "x"
	}
	for _, c := range []struct {
		labels           map[string]string
		to               uint32
		version, upgrade string
	}{
		{nil, 10, "0.5 or earlier", copyStops},
		{full, 10, "unknown", copyMayStop},
		{map[string]string{registry.LabelRelease: "10 1.0.0+abc"}, 10, "1.0.0+abc", CopyContinues},
		{map[string]string{registry.LabelRelease: "10 1.0.0"}, 11, "1.0.0", copyStops},
	} {
		if version, upgrade := releaseOf(c.labels, c.to); version != c.version || upgrade != c.upgrade {
			t.Errorf("%v: got %s, %s", c, version, upgrade)
		}
	}
}
