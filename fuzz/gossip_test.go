package fuzz_test

import (
	"testing"

	"github.com/omnirelay/leadership/internal/network/gossip"
)

// FuzzGossipKeys: a key file is refused or has a few keys of a right size.
func FuzzGossipKeys(f *testing.F) {
	f.Add([]byte("# keys\nAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n\nBBBBBBBBBBBBBBBBBBBBBA==\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := gossip.ParseKeys(data)
		if err != nil {
			return
		}
		if len(keys) == 0 || len(keys) > gossip.MaxKeys {
			t.Fatalf("%d keys", len(keys))
		}
		for _, k := range keys {
			if len(k) != 16 && len(k) != 24 && len(k) != 32 {
				t.Fatalf("a key of %d bytes", len(k))
			}
		}
	})
}
