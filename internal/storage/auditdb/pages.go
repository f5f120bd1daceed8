package auditdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
	"sort"
)

// The layout of a bbolt file, version 2. Numbers are in the machine's byte order.
const (
	pageSize     = 4096
	pageHeader   = 16 // id (8 bytes), flags (2), count (2), number of overflow pages (4)
	elementSize  = 16
	bucketHeader = 16 // root page (8 bytes; 0 if the page follows inline), sequence (8)
	metaSize     = 56 // followed by its checksum

	branchPage   = 0x01
	leafPage     = 0x02
	freelistPage = 0x10

	boltMagic   = 0xED0CDAED
	boltVersion = 2
)

const (
	// maxNodePages and maxDepth are far above what this package writes.
	maxNodePages = 1024
	maxDepth     = 16
)

var native = binary.NativeEndian

// errDamaged is wrapped by every error that says that the file does not hold what was written.
var errDamaged = errors.New("the file is damaged")

func damagef(format string, args ...any) error {
	return fmt.Errorf("%w: %w", errDamaged, fmt.Errorf(format, args...))
}

// tree reads the state of a bbolt file after one transaction, and checks every page that it reads.
type tree struct {
	file                  io.ReaderAt
	root, freelist, pages uint64
	transaction           uint64
}

// readTree returns the newest state that has a valid meta page.
func readTree(file io.ReaderAt) (tree, error) {
	newest := tree{}
	for id := range int64(2) {
		m := make([]byte, metaSize+8)
		if _, err := file.ReadAt(m, id*pageSize+pageHeader); err != nil {
			continue
		}
		sum := fnv.New64a()
		_, _ = sum.Write(m[:metaSize]) // it never fails
		if native.Uint32(m) != boltMagic || native.Uint32(m[4:]) != boltVersion || native.Uint32(m[8:]) != pageSize ||
			native.Uint64(m[metaSize:]) != sum.Sum64() {
			continue
		}
		t := tree{file, native.Uint64(m[16:]), native.Uint64(m[32:]), native.Uint64(m[40:]), native.Uint64(m[48:])}
		if newest.file == nil || t.transaction > newest.transaction {
			newest = t
		}
	}
	if newest.file == nil {
		return newest, damagef("both meta pages are invalid")
	}
	return newest, nil
}

// page returns a page with its overflow pages. It reuses the memory of buffer if that is large enough.
func (t tree) page(id, maxPages uint64, buffer []byte) ([]byte, error) {
	if id < 2 || id >= t.pages {
		return nil, damagef("page %d is outside the file", id)
	}
	data := slices.Grow(buffer[:0], pageSize)[:pageSize]
	if _, err := t.file.ReadAt(data, int64(id)*pageSize); err != nil {
		return nil, damagef("page %d: %w", id, err)
	}
	n := uint64(native.Uint32(data[12:])) + 1
	if native.Uint64(data) != id || n > min(maxPages, t.pages-id) {
		return nil, damagef("page %d has an invalid header", id)
	}
	data = slices.Grow(data, int(n-1)*pageSize)[:n*pageSize]
	if _, err := t.file.ReadAt(data[pageSize:], int64(id+1)*pageSize); err != nil {
		return nil, damagef("page %d: %w", id, err)
	}
	return data, nil
}

// node is a branch or a leaf.
type node struct {
	leaf    bool
	entries []entry
	data    []byte // the pages that the entries point into
}

type entry struct {
	key, value []byte
	child      uint64 // in a branch
	bucket     bool   // in a leaf: the value describes a bucket
}

func (t tree) node(id uint64, buffer []byte) (node, error) {
	data, err := t.page(id, maxNodePages, buffer)
	if err != nil {
		return node{}, err
	}
	n, size := parseNode(data)
	if size == 0 || len(data)-size >= pageSize {
		return node{}, damagef("page %d is not a valid branch or leaf", id)
	}
	n.data = data
	return n, nil
}

// parseNode returns a node and the number of bytes that it takes, or 0 if data is invalid.
func parseNode(data []byte) (n node, size int) {
	if len(data) < pageHeader {
		return node{}, 0
	}
	flags, count := native.Uint16(data[8:]), int(native.Uint16(data[10:]))
	n.leaf, size = flags == leafPage, pageHeader+count*elementSize
	if size > len(data) || !n.leaf && (flags != branchPage || count == 0) {
		return node{}, 0
	}
	n.entries = make([]entry, count)
	for i := range n.entries {
		at, e := pageHeader+i*elementSize, &n.entries[i]
		field := func(k int) int64 { return int64(native.Uint32(data[at+4*k:])) }
		offset, keySize, valueSize := field(0), field(1), int64(0)
		if n.leaf {
			e.bucket, offset, keySize, valueSize = field(0) != 0, field(1), field(2), field(3)
		} else {
			e.child = native.Uint64(data[at+8:])
		}
		if int64(at)+offset != int64(size) || keySize == 0 || keySize+valueSize > int64(len(data)-size) {
			return node{}, 0
		}
		e.key, e.value = data[size:][:keySize], data[size+int(keySize):][:valueSize]
		if size += int(keySize + valueSize); i > 0 && bytes.Compare(n.entries[i-1].key, e.key) >= 0 {
			return node{}, 0
		}
	}
	return n, size
}

// floor returns the position of the last entry whose key is at most key, or 0 if there is none.
func (n node) floor(key []byte) int {
	return max(0, sort.Search(len(n.entries), func(i int) bool { return bytes.Compare(n.entries[i].key, key) > 0 })-1)
}

// child reads the node below entry i of a branch at some depth.
func (t tree) child(n node, i, depth int, buffer []byte) (node, error) {
	id := n.entries[i].child
	c, err := t.node(id, buffer)
	if err == nil && (depth >= maxDepth || len(c.entries) == 0 || !bytes.Equal(c.entries[0].key, n.entries[i].key) ||
		i+1 < len(n.entries) && bytes.Compare(c.entries[len(c.entries)-1].key, n.entries[i+1].key) >= 0) {
		err = damagef("page %d does not belong to its parent", id)
	}
	return c, err
}

// bucket returns the root node of a bucket.
func (t tree) bucket(name string) (node, error) {
	root, err := t.node(t.root, nil)
	if err != nil {
		return node{}, err
	}
	for _, e := range root.entries {
		if string(e.key) != name || !e.bucket || len(e.value) < bucketHeader {
			continue
		}
		if id := native.Uint64(e.value); id != 0 && len(e.value) == bucketHeader {
			return t.node(id, nil)
		} else if n, size := parseNode(e.value[bucketHeader:]); id == 0 && n.leaf && size == len(e.value)-bucketHeader {
			return n, nil
		}
	}
	return node{}, damagef("bucket %q is missing or invalid", name)
}

// errStop ends a scan early.
var errStop = errors.New("stop")

// scan visits the entries of a bucket in order. It starts at the last entry whose key is at most from, or else at
// the first entry. An entry is valid until scan moves on to the next one. If visit returns errStop, scan returns nil.
func (t tree) scan(bucket string, from []byte, backwards bool, visit func(entry) error) error {
	step := 1
	if backwards {
		step = -1
	}
	var descend func(n node, depth int) error
	descend = func(n node, depth int) (err error) {
		var c node
		for i := n.floor(from); err == nil && i >= 0 && i < len(n.entries); i += step {
			if n.leaf {
				err = visit(n.entries[i])
			} else if c, err = t.child(n, i, depth, c.data); err == nil {
				err = descend(c, depth+1)
			}
		}
		return err
	}
	root, err := t.bucket(bucket)
	if err == nil {
		err = descend(root, 0)
	}
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}

// get returns the value of a key that must exist, without its checksum.
func (t tree) get(bucket string, key []byte) (body []byte, err error) {
	var value []byte
	err = t.scan(bucket, key, false, func(e entry) error {
		value = e.value
		return errStop
	})
	if err != nil {
		return nil, err
	}
	return unseal(key, value)
}

// checkRange checks the pages that bbolt may read when it changes the keys from low to high: the pages that hold
// them and, if wide is set, the neighbours that it may merge them with after a deletion.
func (t tree) checkRange(bucket string, low, high []byte, wide bool) error {
	margin := 0
	if wide {
		margin = 2
	}
	var descend func(n node, depth int) error
	descend = func(n node, depth int) error {
		for i := max(0, n.floor(low)-margin); !n.leaf && i <= min(n.floor(high)+margin, len(n.entries)-1); i++ {
			c, err := t.child(n, i, depth, nil)
			if err == nil {
				err = descend(c, depth+1)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	root, err := t.bucket(bucket)
	if err != nil {
		return err
	}
	return descend(root, 0)
}

// usedBytes checks the list of free pages, and returns the size of all other pages.
func (t tree) usedBytes() (int64, error) {
	data, err := t.page(t.freelist, t.pages*8/pageSize+2, nil)
	if err != nil {
		return 0, err
	}
	count, ids := uint64(native.Uint16(data[10:])), data[pageHeader:]
	if count == 0xFFFF { // the real count comes first
		count, ids = native.Uint64(ids), ids[8:]
	}
	if native.Uint16(data[8:]) != freelistPage || count > uint64(len(ids)/8) {
		return 0, damagef("page %d is not a valid list of free pages", t.freelist)
	}
	for i, previous := uint64(0), uint64(1); i < count; i++ {
		id := native.Uint64(ids[8*i:])
		if id <= previous || id >= t.pages {
			return 0, damagef("the list of free pages has the invalid entry %d", id)
		}
		previous = id
	}
	return int64(t.pages-count) * pageSize, nil
}
