package issuerkeys

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/system/disk"
	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/internal/text/printable"
)

const (
	// Directory holds one file for each origin, below the data directory.
	Directory    = "issuer-keys"
	storedFormat = 1
)

// stored is the content of such a file.
type stored struct {
	Format  int       `json:"format"`
	Issuer  string    `json:"issuer"` // for operators
	Origin  string    `json:"origin"` // a digest, because a URL may hold a secret
	Fetched time.Time `json:"fetched"`
	Set     string    `json:"set"` // as it was published
}

func (o Origin) digest() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d:%s %d:%s %t", len(o.Issuer), o.Issuer, len(o.URL), o.URL, o.Bearer))
	return hex.EncodeToString(sum[:16])
}

func (m Machine) path(o Origin) string {
	return filepath.Join(m.DataDir, Directory, o.digest()+".json")
}

func (r *Remote) deleted() bool {
	_, err := os.Stat(r.machine.path(r.origin))
	return errors.Is(err, fs.ErrNotExist)
}

func (r *Remote) load() error {
	if r.machine.DataDir == "" || r.deleted() {
		return nil
	}
	path := r.machine.path(r.origin)
	data, err := inputfile.Read(path, inputfile.MaxSize)
	if err != nil {
		return err
	}
	keys, fetched, err := parseStored(data, r.origin)
	if err != nil {
		return fmt.Errorf("%s: %w; the next successful fetch replaces it", path, err)
	}
	r.keys.Store(keys)
	r.fetched, r.savedAt, r.savedKeys = fetched, fetched, keys
	return nil
}

func parseStored(data []byte, o Origin) (_ *jwks.Set, fetched time.Time, _ error) {
	var s stored
	switch err := json.Unmarshal(data, &s); {
	case err != nil:
		return nil, fetched, fmt.Errorf("is damaged: %s", printable.Brief(err.Error()))
	case s.Format != storedFormat:
		return nil, fetched, fmt.Errorf("has format %d, but this release reads format %d", s.Format, storedFormat)
	case s.Origin != o.digest():
		return nil, fetched, errors.New("belongs to another issuer or URL")
	}
	keys, err := o.Format().Parse([]byte(s.Set))
	return keys, s.Fetched, err
}

// save writes keys that have changed. It rewrites the same keys only now and then, to record their age.
func (r *Remote) save(set []byte, keys *jwks.Set) {
	r.mu.Lock()
	savedAt, failedBefore := r.savedAt, r.fileErr != nil
	r.mu.Unlock()
	unchanged := keys.Equal(r.savedKeys)
	if r.machine.DataDir == "" || unchanged && time.Since(savedAt) < RefreshEvery/2 && !r.deleted() {
		return
	}
	err := r.write(set)
	switch {
	case err == nil:
		r.savedKeys, savedAt = keys, time.Now()
	case !unchanged:
		savedAt = time.Time{}
		_ = os.Remove(r.machine.path(r.origin)) // a restart must not bring a withdrawn key back; err is reported
	}
	if err != nil && !failedBefore {
		r.logger.Warn("the keys of an issuer cannot be stored", "issuer", r.origin.Issuer, "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.savedAt, r.fileErr = savedAt, err
}

func (r *Remote) write(set []byte) error {
	path := r.machine.path(r.origin)
	data, err := json.Marshal(stored{storedFormat, r.origin.Issuer, r.origin.digest(), time.Now().UTC(), string(set)})
	if err := cmp.Or(err, os.MkdirAll(filepath.Dir(path), 0o700), disk.SyncFolder(r.machine.DataDir)); err != nil {
		return err
	}
	return disk.Replace(path, 0o600, data)
}

// Prune deletes the stored keys of all other origins, so that they do not come back with an earlier configuration.
func (m Machine) Prune(keep []*Remote) (err error) {
	if m.DataDir == "" {
		return nil
	}
	files, _ := os.ReadDir(filepath.Join(m.DataDir, Directory)) // it exists only after a fetch
	for _, file := range files {
		if !slices.ContainsFunc(keep, func(r *Remote) bool { return strings.HasPrefix(file.Name(), r.origin.digest()) }) {
			err = errors.Join(err, os.Remove(filepath.Join(m.DataDir, Directory, file.Name())))
		}
	}
	return err
}
