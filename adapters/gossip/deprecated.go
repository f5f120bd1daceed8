package gossip

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/adapters/disk"
)

// KeyInfo describes a key without revealing it.
//
// Deprecated: use [ReadKeys].
type KeyInfo struct {
	ID      string // the first 8 hexadecimal digits of the key's SHA-256
	Primary bool   // it is used for sending
	Bytes   int
}

// ListKeys describes the keys in a file, starting with the key that is used for sending.
//
// Deprecated: use [ReadKeys].
func ListKeys(path string) (infos []KeyInfo, err error) {
	keys, err := ReadKeys(path)
	for i, key := range keys {
		infos = append(infos, KeyInfo{ID: keyID(key), Primary: i == 0, Bytes: len(key)})
	}
	return infos, err
}

// KeySecret returns the key with the given id, in base64.
//
// Deprecated: use [ReadKeys].
func KeySecret(path, id string) (string, error) {
	keys, err := ReadKeys(path)
	if err != nil {
		return "", err
	}
	i, err := findKey(keys, id)
	if err != nil {
		return "", err
	}
	return base64.StdEncoding.EncodeToString(keys[i]), nil
}

// AddKeyTo appends a key to a file, unless the file has it already, and returns its id. The secret is
// the key in base64. If it is empty, a new key is generated.
//
// Deprecated: append a line to the file.
func AddKeyTo(path, secret string) (id string, err error) {
	key := randomKey()
	if secret != "" {
		parsed, err := ParseKeys([]byte(secret))
		if err != nil {
			return "", err
		}
		key = parsed[0]
	}
	return keyID(key), changeKeys(path, func(keys [][]byte) ([][]byte, error) {
		if _, err := findKey(keys, keyID(key)); err == nil {
			return keys, nil
		}
		if len(keys) == MaxKeys {
			return nil, fmt.Errorf("%s already has %d keys; remove one first", path, MaxKeys)
		}
		return append(keys, key), nil
	})
}

// PromoteKey makes a key the one that is used for sending.
//
// Deprecated: move the key's line to the top of the file.
func PromoteKey(path, id string) error {
	return changeKeys(path, func(keys [][]byte) ([][]byte, error) {
		i, err := findKey(keys, id)
		if err != nil {
			return nil, err
		}
		return slices.Concat(keys[i:i+1], keys[:i], keys[i+1:]), nil
	})
}

// RemoveKey removes a key that is not used for sending.
//
// Deprecated: delete the key's line from the file.
func RemoveKey(path, id string) error {
	return changeKeys(path, func(keys [][]byte) ([][]byte, error) {
		i, err := findKey(keys, id)
		if err != nil {
			return nil, err
		}
		if i == 0 {
			return nil, fmt.Errorf("key %s is used for sending; promote another key on every node first", id)
		}
		return slices.Delete(keys, i, i+1), nil
	})
}

func keyID(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:4])
}

func findKey(keys [][]byte, id string) (int, error) {
	var ids []string
	for i, key := range keys {
		if ids = append(ids, keyID(key)); ids[i] == id {
			return i, nil
		}
	}
	return 0, fmt.Errorf("no key has the id %.32q; the file has %s", id, strings.Join(ids, ", "))
}

func changeKeys(path string, change func([][]byte) ([][]byte, error)) error {
	return disk.Change(path, keyMode, func() (text []byte, err error) {
		keys, err := ReadKeys(path)
		if err == nil {
			keys, err = change(keys)
		}
		for _, key := range keys {
			text = fmt.Appendln(text, base64.StdEncoding.EncodeToString(key))
		}
		return text, err
	})
}
