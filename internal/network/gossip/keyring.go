package gossip

import (
	"bytes"
	"log/slog"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/omnirelay/leadership/internal/network/watched"
)

// keyring keeps memberlist's keys as the file has them. While the file cannot be used
// the last good keys stay in force.
type keyring struct {
	ring      *memberlist.Keyring
	file      *watched.Files[[][]byte]
	counts    *counts
	installed [][]byte
}

// openKeyring reads the file and fails when it cannot be used.
func openKeyring(path string, logger *slog.Logger, c *counts) (*keyring, error) {
	file, err := watched.Open("the gossip keys", logger, func() ([][]byte, error) {
		keys, err := ReadKeys(path)
		if err != nil {
			c.change(func(s *Stats) { s.KeyReloadsFailed++ })
		}
		return keys, err
	}, path)
	if err != nil {
		return nil, err
	}
	k := &keyring{file: file, counts: c, installed: file.Get()}
	c.change(func(s *Stats) { s.Keys = uint64(len(k.installed)) })
	k.ring, err = memberlist.NewKeyring(k.installed, k.installed[0])
	return k, err
}

// install makes the ring hold these keys, the first of them for sending. The ring refuses none of
// them: ReadKeys has checked them.
func (k *keyring) install(keys [][]byte) {
	if slices.EqualFunc(keys, k.installed, bytes.Equal) {
		return
	}
	k.installed = keys
	for _, key := range keys {
		_ = k.ring.AddKey(key)
	}
	_ = k.ring.UseKey(keys[0])
	if len(k.ring.GetKeys()) > len(keys) {
		// memberlist removes a key within the very array that its readers go through, unless it is
		// the last one. The key that is used comes first: so those that go are last after this.
		for _, key := range slices.Backward(keys) {
			_ = k.ring.UseKey(key)
		}
		for ring := k.ring.GetKeys(); len(ring) > len(keys); ring = k.ring.GetKeys() {
			_ = k.ring.RemoveKey(ring[len(ring)-1])
		}
	}
	k.counts.change(func(s *Stats) { s.Keys = uint64(len(keys)); s.KeyReloads++ })
}
