package peers

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestARemovedCAEndsTheConnectionsOfItsNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w, old, next := inMemory(t), authority(t, testCluster), authority(t, testCluster)
		one := w.openNode(old, "one")
		renewed, left := w.openNode(old, "renewed", one), w.openNode(old, "left", one)
		for _, n := range []*testNode{renewed, left} {
			n.sendUntilReceived(one, 1)
			one.sendUntilReceived(n, 1)
		}
		for _, n := range []*testNode{one, renewed} {
			f := nodeFiles(t, next, n.name)
			if err := errors.Join(os.Rename(f.CA, n.files.CA), os.Rename(f.Cert, n.files.Cert), os.Rename(f.Key, n.files.Key)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * checkCAEvery)
		for to, from := range map[*testNode]*testNode{one: left, left: one} {
			to.peers.mu.RLock()
			if len(to.peers.inbound[from.id]) > 0 {
				t.Errorf("%s still receives from %s", to.name, from.name)
			}
			to.peers.mu.RUnlock()
		}
		renewed.sendUntilReceived(one, 2)
		one.sendUntilReceived(renewed, 2)
	})
}
