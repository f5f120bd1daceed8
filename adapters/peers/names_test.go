package peers

import (
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

func TestPeersConnectWhileTheNameServerIsSlowOrSilent(t *testing.T) {
	t.Parallel()
	w := onLoopback(t)
	a, name := authority(t, testCluster), resolvetest.New(t)
	first, second := w.listen("127.0.0.1:0"), w.listen("127.0.0.1:0")
	addrs := map[core.NodeID]string{1: first.Addr().String(), 2: name.In(second.Addr().String())}
	start := func(id core.NodeID) *testNode {
		return w.newTestNode(id, nodeFiles(t, a, nameOf(id)), addrs, map[core.NodeID]string{1: nameOf(1), 2: nameOf(2)})
	}
	name.Hold()
	sender, receiver := start(1), start(2)
	sender.serve(first)
	receiver.serve(second)
	name.Answer()
	sender.sendUntilReceived(receiver, 1)

	name.Hold()
	sender.peers.Close()
	start(1).sendUntilReceived(receiver, 2)
}
