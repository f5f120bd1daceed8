package gossip

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

func must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// newKey returns the content of a new key file.
func newKey(t testing.TB) string {
	t.Helper()
	return string(must[[]byte](t)(os.ReadFile(newMesh(t).keyFile)))
}

func TestKeyFilesThatAreRefused(t *testing.T) {
	path, key, tooMany := newMesh(t).keyFile, strings.TrimSpace(newKey(t)), ""
	for range MaxKeys + 1 {
		tooMany += newKey(t)
	}
	for name, text := range map[string]string{
		"nothing":   "# only words\n",
		"text":      "secret\n",
		"odd bytes": "AAAA\n",
		"twice":     key + "\n" + key + "\n",
		"too many":  tooMany,
		"too long":  strings.Repeat("#\n", maxKeyFile),
	} {
		if _, err := ParseKeys([]byte(text)); err == nil || strings.Contains(err.Error(), key) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := os.Chmod(path, 0o440); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadKeys(path); err != nil {
		t.Errorf("mounted from a Kubernetes secret: %v", err)
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadKeys(path); err == nil || !strings.Contains(err.Error(), "chmod 600") {
		t.Errorf("readable for others: %v", err)
	}
}

// write puts new content in the place of a file.
func write(t testing.TB, path, keys string) {
	t.Helper()
	if err := disk.Replace(path, keyMode, []byte(keys)); err != nil {
		t.Fatal(err)
	}
}

// The keys of a mesh are replaced while it lives: added everywhere, promoted everywhere,
// the old ones removed everywhere, one node after the other. No member is ever suspect, and
// all answer each other.
func TestKeysAreRotatedWithoutLosingAMember(t *testing.T) {
	m := newMesh(t)
	old, fresh := newKey(t), newKey(t)
	files := map[string]string{}
	var members []*member
	log := &journal{}
	for _, id := range []string{"a", "b", "c"} {
		o := m.options(id)
		o.KeyFile = filepath.Join(t.TempDir(), "keys")
		write(t, o.KeyFile, old)
		o.Logger = log.logger()
		o.ProbeInterval = time.Hour // the test pings by itself, and a late probe on a busy machine would raise a suspicion
		files[id] = o.KeyFile
		if len(members) > 0 {
			o.Seeds = []string{members[0].Address()}
		}
		x := m.start(o)
		members = append(members, x)
	}
	for _, x := range members {
		for id := range files {
			x.sees(id, core.HealthAlive)
		}
	}
	reloads := uint64(0)
	for _, keys := range []string{old + fresh, fresh + old, fresh} {
		reloads++
		for _, x := range members {
			write(t, files[x.options.Name], keys)
			poll.Within(t, within, "the file is read again", func() bool { return x.Stats().KeyReloads == reloads })
			for _, y := range members {
				for _, z := range members {
					poll.Within(t, within, "an answer", func() bool { return y == z || y.ping(target{z.options.Name, z.Address()}) == nil })
				}
			}
		}
	}
	if log.says("no installed keys could decrypt") {
		t.Error("a packet was not understood")
	}
	for _, x := range members {
		if s := x.Stats(); s.Keys != 1 {
			t.Errorf("%s: %d keys", x.options.Name, s.Keys)
		}
		for id := range files {
			for _, h := range x.healths(id) {
				if h != core.HealthAlive {
					t.Errorf("%s was told that %s is %v", x.options.Name, id, h)
				}
			}
		}
	}
}

func TestBadKeyFileLeavesTheOldKeysInForce(t *testing.T) {
	m := newMesh(t)
	a := m.start(m.options("a"))
	if err := os.WriteFile(m.keyFile, []byte("damaged"), keyMode); err != nil {
		t.Fatal(err)
	}
	poll.Within(t, within, "it is noticed", func() bool { return a.Stats().KeyReloadsFailed == 1 })
	if s := a.Stats(); s.Keys != 1 || s.KeyReloads != 0 {
		t.Errorf("%+v", s)
	}
	if err := os.Remove(m.keyFile); err != nil {
		t.Fatal(err)
	}
	poll.Within(t, within, "it is noticed", func() bool { return a.Stats().KeyReloadsFailed == 2 })
	write(t, m.keyFile, newKey(t))
	poll.Within(t, within, "it is read again", func() bool { return a.Stats().KeyReloads == 1 })
}

// memberlist goes through the keys while they change.
func TestKeyringChangesUnderItsReaders(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	write(t, path, newKey(t)+newKey(t)+newKey(t)+newKey(t)+newKey(t))
	k := must[*keyring](t)(openKeyring(path, nil, &counts{}))
	all := must[[][]byte](t)(ReadKeys(path))
	done := make(chan struct{})
	stop := make(chan struct{})
	go func() {
		defer close(done)
		for {
			select {
			case <-stop:
				return
			default:
			}
			for _, key := range k.ring.GetKeys() {
				if len(key) != keyBytes {
					t.Error("a key is damaged")
				}
			}
		}
	}()
	for i := range 500 {
		want := [][]byte{all[i%len(all)], all[(i+2)%len(all)], all[(i+3)%len(all)]}[:1+i%3]
		k.install(want)
		if !slices.EqualFunc(k.ring.GetKeys(), want, bytes.Equal) {
			t.Fatalf("step %d: the ring has other keys", i)
		}
	}
	close(stop)
	<-done
}
