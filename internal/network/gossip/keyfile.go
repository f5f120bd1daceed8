package gossip

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/omnirelay/leadership/internal/system/disk"
)

// The keys lie in a text file that only its owner and group may read, one in base64 on each line;
// lines that begin with # are for people. The first key is used for sending, all of them
// for what arrives.

const (
	// MaxKeys is the most keys of a keyring: each may be tried on everything that arrives.
	MaxKeys = 8
	// maxKeyFile is the most bytes of a key file.
	maxKeyFile = 16 << 10
	keyBytes   = 32
	keyMode    = fs.FileMode(0o600)
)

// CreateKeyFile makes a file with one fresh key. It refuses to replace a file.
func CreateKeyFile(path string) error {
	return disk.Change(path, keyMode, func() ([]byte, error) {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("%s already exists; to add a key, create another file and append its line to this one", path)
		}
		return fmt.Appendln(nil, base64.StdEncoding.EncodeToString(randomKey())), nil
	})
}

func randomKey() []byte {
	key := make([]byte, keyBytes)
	_, _ = rand.Read(key) // it never fails
	return key
}

// ReadKeys reads a key file. It refuses one that its group may write, or that other users may access.
func ReadKeys(path string) ([][]byte, error) {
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

// ParseKeys reads the content of a key file. Errors show no part of a key.
func ParseKeys(data []byte) ([][]byte, error) {
	if len(data) > maxKeyFile {
		return nil, fmt.Errorf("the key file is larger than %d bytes", maxKeyFile)
	}
	var keys [][]byte
	for i, line := range strings.Split(string(data), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if at := strings.IndexFunc(line, func(r rune) bool { return r > '~' || r == '"' || r == '\'' }); at >= 0 {
			return nil, fmt.Errorf("line %d: invalid key, because it contains %+.1q; remove that", i+1, line[at:])
		}
		key, err := base64.StdEncoding.DecodeString(line)
		if err != nil || memberlist.ValidateKey(key) != nil {
			return nil, fmt.Errorf("line %d: invalid key; use 16, 24 or 32 bytes in base64", i+1)
		}
		if slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) }) {
			return nil, fmt.Errorf("line %d: duplicate key", i+1)
		}
		keys = append(keys, key)
	}
	if len(keys) == 0 || len(keys) > MaxKeys {
		return nil, fmt.Errorf("the file has %d keys; it must have 1 to %d", len(keys), MaxKeys)
	}
	return keys, nil
}
