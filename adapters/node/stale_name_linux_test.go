package node_test

import (
	"strings"
	"testing"
)

// The name of b leads to 127.0.0.1, which is also the source of its connections, but b listens on another address.
func TestAMajorityFormsAlthoughANameIsStale(t *testing.T) {
	all := configs(t, "a", "b")
	_, port, _ := strings.Cut(all[1].Listeners.Peer, ":")
	all[1].Listeners.Peer, all[1].Peers[1].Address = "127.0.2.1:"+port, "localhost:"+port // both nodes share the slice
	start(t, all[0])
	if err := start(t, all[1]).WaitReady(patient(t)); err != nil {
		t.Fatal(err)
	}
}
