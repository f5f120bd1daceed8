package gossip

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/omnirelay/leadership/adapters/disk"
)

// The keys lie in a text file that only its owner may read, one in base64 on each line;
// lines that begin with # are for people. The first key is used for sending, all of them
// for what arrives. The file is changed by writing FILE.new beside it and renaming that.

const (
	// MaxKeys is the most keys of a keyring: each may be tried on everything that arrives.
	MaxKeys = 8
	// maxKeyFile is the most bytes of a key file.
	maxKeyFile = 16 << 10
	keyBytes   = 32
	keyMode    = fs.FileMode(0o600)
)

// KeyInfo tells of a key without showing it.
type KeyInfo struct {
	ID      string // the first 8 hexadecimal digits of the SHA-256 of the key
	Primary bool   // it is used for sending
	Bytes   int    // 16, 24 or 32
}

// CreateKeyFile makes a file with one fresh key and returns its id. It refuses to
// replace a file.
func CreateKeyFile(path string) (id string, err error) {
	key := freshKey()
	return keyID(key), disk.Change(path, keyMode, func() ([]byte, error) {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s: is there already; add a key to it instead", path)
		}
		return formatKeys(key), nil
	})
}

// AddKeyTo adds a key, which is not used for sending yet, and returns its id. secret is
// the key in base64, as KeySecret returns it; when it is empty a fresh key is made.
func AddKeyTo(path, secret string) (id string, err error) {
	key := freshKey()
	if secret != "" {
		if key, err = parseKey(secret); err != nil {
			return "", err
		}
	}
	return keyID(key), changeKeys(path, func(ring *memberlist.Keyring) error { return ring.AddKey(key) })
}

// PromoteKey makes a key the one that is used for sending.
func PromoteKey(path, id string) error {
	return changeKeys(path, func(ring *memberlist.Keyring) error {
		key, err := findKey(ring.GetKeys(), id)
		if err != nil {
			return err
		}
		return ring.UseKey(key)
	})
}

// RemoveKey takes a key away that is not used for sending.
func RemoveKey(path, id string) error {
	return changeKeys(path, func(ring *memberlist.Keyring) error {
		key, err := findKey(ring.GetKeys(), id)
		if err != nil {
			return err
		}
		if id == keyID(ring.GetPrimaryKey()) {
			return fmt.Errorf("key %s is used for sending; promote another one first, on every node", id)
		}
		return ring.RemoveKey(key)
	})
}

// ListKeys tells which keys are in a file, the one used for sending first.
func ListKeys(path string) ([]KeyInfo, error) {
	keys, err := readKeys(path)
	infos := make([]KeyInfo, len(keys))
	for i, k := range keys {
		infos[i] = KeyInfo{ID: keyID(k), Primary: i == 0, Bytes: len(k)}
	}
	return infos, err
}

// KeySecret returns a key in base64, for AddKeyTo on another node.
func KeySecret(path, id string) (string, error) {
	keys, err := readKeys(path)
	if err != nil {
		return "", err
	}
	key, err := findKey(keys, id)
	return base64.StdEncoding.EncodeToString(key), err
}

func freshKey() []byte {
	key := make([]byte, keyBytes)
	_, _ = rand.Read(key) // it never fails
	return key
}

func keyID(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:4])
}

func findKey(keys [][]byte, id string) ([]byte, error) {
	ids := make([]string, len(keys))
	for i, k := range keys {
		if ids[i] = keyID(k); ids[i] == id {
			return k, nil
		}
	}
	return nil, fmt.Errorf("there is no key %.32q; the file holds %s", id, strings.Join(ids, ", "))
}

// readKeys reads a key file. It refuses one that others than its owner may read or write.
func readKeys(path string) ([][]byte, error) {
	data, err := disk.ReadSecret(path)
	if err != nil {
		return nil, err
	}
	keys, err := ParseKeys(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

// ParseKeys reads the content of a key file. Errors never repeat what was written.
func ParseKeys(data []byte) ([][]byte, error) {
	if len(data) > maxKeyFile {
		return nil, fmt.Errorf("larger than the %d bytes a key file may have", maxKeyFile)
	}
	var keys [][]byte
	for i, line := range strings.Split(string(data), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		key, err := parseKey(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		if slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
			return nil, fmt.Errorf("line %d: the key is there twice", i+1)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || len(keys) > MaxKeys {
		return nil, fmt.Errorf("%d keys; 1 to %d are right", len(keys), MaxKeys)
	}
	return keys, nil
}

func parseKey(text string) ([]byte, error) {
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text))
	if err != nil || memberlist.ValidateKey(key) != nil {
		return nil, errors.New("no key; write 16, 24 or 32 bytes in base64")
	}
	return key, nil
}

func changeKeys(path string, change func(*memberlist.Keyring) error) error {
	return disk.Change(path, keyMode, func() ([]byte, error) {
		keys, err := readKeys(path)
		if err != nil {
			return nil, err
		}
		ring, err := memberlist.NewKeyring(keys, keys[0])
		if err != nil {
			return nil, err
		}
		err = change(ring)
		if keys = ring.GetKeys(); err == nil && len(keys) > MaxKeys {
			err = fmt.Errorf("%s holds %d keys already; remove one first", path, MaxKeys)
		}
		return formatKeys(keys...), err
	})
}

func formatKeys(keys ...[]byte) []byte {
	text := []byte("# Keys of the gossip, the first is used for sending. Whoever has one is a member.\n")
	for _, k := range keys {
		text = fmt.Appendln(text, base64.StdEncoding.EncodeToString(k))
	}
	return text
}
