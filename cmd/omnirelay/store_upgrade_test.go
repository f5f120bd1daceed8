package main

import (
	"testing"

	"github.com/omnirelay/leadership/core/registry"
)

// Otherwise status would blame a registry for what its protocol has already corrected. Direct mode began with protocol 5.
func TestEachEarlierProtocolHasItsOwnDrawback(t *testing.T) {
	for protocol := uint32(6); protocol < registry.ProtocolVersion; protocol++ {
		if drawback := drawbackOf(protocol); drawback == drawbackOf(protocol-1) {
			t.Errorf("protocol %d has the drawback of its predecessor: %s", protocol, drawback)
		}
	}
}
