package config

import (
	"slices"
	"testing"
)

func TestReloadTakesOnlyWhatCanChange(t *testing.T) {
	c, _ := load(least)
	next, problems := load(least + "    weight: 2\n    access: {anonymousRead: true}\n    log: {level: warn, format: json}\n    limits: {burst: 9, connections: 9}\n")
	now := c.Reloaded(next)
	want := []string{"mesh.leadership.access.anonymousRead", "mesh.leadership.limits.burst", "mesh.leadership.limits.memberFactor",
		"mesh.leadership.limits.memberRequestsPerSecond", "mesh.leadership.log.level"}
	if got := now.Changed(c); problems != "" || !slices.Equal(got, want) {
		t.Errorf("changed %v, want %v; %s", got, want, problems)
	}
}
