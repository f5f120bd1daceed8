package gossip

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/nodepb"
)

func TestProfilesThatAreRefused(t *testing.T) {
	for name, change := range map[string]func(*nodepb.Profile){
		"no cluster":      func(p *nodepb.Profile) { p.ClusterId = "" },
		"cluster text":    func(p *nodepb.Profile) { p.ClusterId = "a\nb" },
		"no role":         func(p *nodepb.Profile) { p.Role = "" },
		"region text":     func(p *nodepb.Profile) { p.Region = "a\x1b[2J" },
		"version text":    func(p *nodepb.Profile) { p.MeshVersion = "1\x00" },
		"no life":         func(p *nodepb.Profile) { p.Life = 0 },
		"label name":      func(p *nodepb.Profile) { p.Labels = map[string]string{"a b": "c"} },
		"too many labels": func(p *nodepb.Profile) { p.Labels = manyLabels(core.MaxLabels + 1) },
		"too much": func(p *nodepb.Profile) {
			p.Labels = map[string]string{"a": strings.Repeat("x", 255), "b": strings.Repeat("x", 255)}
		},
	} {
		p := profileOf(1)
		change(p)
		if p, err := readProfile(encoded(t, p)); err == nil {
			t.Errorf("%s: read as %v", name, p)
		}
	}
	later := append(encoded(t, profileOf(7)), 0xa2, 0x06, 3, 'n', 'e', 'w') // a field that nobody knows yet
	if p, err := readProfile(later); err != nil || !proto.Equal(p, profileOf(7)) {
		t.Errorf("one of a later version is read as %v, %v", p, err)
	}
}

func manyLabels(n int) map[string]string {
	labels := map[string]string{}
	for i := range n {
		labels[fmt.Sprint(i)] = ""
	}
	return labels
}

func TestVersions(t *testing.T) {
	for _, tc := range []struct {
		min, max, version string
		holds             bool
	}{
		{"", "", "anything", true},
		{"1.2", "", "1.2.0", true}, {"1.2", "", "1.1.9", false}, {"1.2", "", "v2", true}, {"1.2", "", "soon", false}, {"1.2", "", "", false},
		{"1.2", "", "1.2.3.4", false}, {"1.2", "", "1..2", false}, {"0.1", "", strings.Repeat("9", 40), false},
		{"", "1", "1.9.9", true}, {"", "1", "2.0.0", false}, {"", "1.4", "1.4.7-rc1", true}, {"", "1.4", "1.10.0", false},
		{"1.2.3", "1.2.3", "1.2.3+build", true}, {"1.2.3", "1.2.3", "1.2", false},
	} {
		if got := (versionRange{tc.min, tc.max}).holds(tc.version); got != tc.holds {
			t.Errorf("%q to %q holds %q: %v", tc.min, tc.max, tc.version, got)
		}
	}
}
