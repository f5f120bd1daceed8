package raftlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"slices"
)

// Before bbolt maps a file, its pages are walked here. bbolt trusts them: it
// follows a page number into itself for ever, falls back to the state before the
// last transaction when the newest meta page is damaged, and later overwrites
// live pages when its free list is wrong. Its own check runs in a goroutine where
// a fault ends the process. The walk reads plain bytes, visits each page once,
// and accounts for every page of the file. It runs under shield: an offset that
// leads out of its page is caught by the bounds of the slice.

const (
	pageHeader    = 16
	element       = 16
	bucketHeader  = 16
	metaBytes     = 64
	metaSummed    = 56 // the bytes of a meta that its checksum covers
	maxTreeDepth  = 32
	boltMagic     = 0xED0CDAED
	boltVersion   = 2
	branchFlag    = 0x01
	leafFlag      = 0x02
	freelistFlag  = 0x10
	bucketElement = 0x01
)

var order = binary.NativeEndian // bbolt stores what the processor uses

// boltMeta is the root of one transaction.
type boltMeta struct {
	root, freelist, pages, tx uint64
}

var errNotBolt = errors.New("not a bbolt file")

// checkStructure returns what is wrong with the pages of a bbolt file: nil, errNotBolt, or what bbolt
// would stumble over.
func checkStructure(file io.ReaderAt, size int64) error {
	meta, err := readMetas(file, size)
	if err != nil {
		return err
	}
	if meta.pages > uint64(size)/pageSize {
		return fmt.Errorf("the file is cut short: %d bytes, want %d", size, meta.pages*pageSize)
	}
	return shield(func() error {
		w := &walk{file: file, seen: make([]bool, meta.pages)}
		w.seen[0], w.seen[1] = true, true
		w.tree(w.take(meta.root), nil, nil, 0)
		w.freelist(w.take(meta.freelist))
		lost := slices.Index(w.seen, false)
		expect(lost < 0, uint64(lost), "is neither used nor free")
		return nil
	})
}

// readMetas returns the newest of the two meta pages. Both must be sound, and of
// consecutive transactions: with the newer one damaged the older one shows a log
// without what was acknowledged last. A crash does not tear them, since all of a
// meta lies in one disk sector.
func readMetas(file io.ReaderAt, size int64) (boltMeta, error) {
	head := make([]byte, 2*pageSize)
	n, err := file.ReadAt(head, 0)
	if err != nil && err != io.EOF {
		return boltMeta{}, err
	}
	first, err0 := parseMeta(head[:pageSize])
	second, err1 := parseMeta(head[pageSize:])
	switch {
	case errors.Is(err0, errNotBolt) && errors.Is(err1, errNotBolt):
		return boltMeta{}, errNotBolt
	case n < len(head) || size < 4*pageSize:
		return boltMeta{}, fmt.Errorf("the file is cut short: %d bytes", size)
	case err0 != nil:
		return boltMeta{}, fmt.Errorf("meta page 0: %w", err0)
	case err1 != nil:
		return boltMeta{}, fmt.Errorf("meta page 1: %w", err1)
	case first.tx == second.tx+1:
		return first, nil
	case second.tx == first.tx+1:
		return second, nil
	}
	return boltMeta{}, fmt.Errorf("the meta pages are of transactions %d and %d, not of consecutive ones", first.tx, second.tx)
}

func parseMeta(p []byte) (boltMeta, error) {
	b := p[pageHeader : pageHeader+metaBytes]
	if order.Uint32(b) != boltMagic {
		return boltMeta{}, errNotBolt
	}
	if v := order.Uint32(b[4:]); v != boltVersion {
		return boltMeta{}, fmt.Errorf("bbolt format %d, want %d", v, boltVersion)
	}
	h := fnv.New64a()
	h.Write(b[:metaSummed])
	if h.Sum64() != order.Uint64(b[metaSummed:]) {
		return boltMeta{}, errChecksum
	}
	if size := order.Uint32(b[8:]); size != pageSize {
		return boltMeta{}, fmt.Errorf("pages of %d bytes, want %d", size, pageSize)
	}
	return boltMeta{root: order.Uint64(b[16:]), freelist: order.Uint64(b[32:]), pages: order.Uint64(b[40:]), tx: order.Uint64(b[48:])}, nil
}

// walk accounts for the pages of one file, in use or free.
type walk struct {
	file io.ReaderAt
	seen []bool
}

// expect ends the walk unless a page is as it must be.
func expect(sound bool, page uint64, otherwise string) {
	if !sound {
		panic(fmt.Sprintf("page %d %s", page, otherwise))
	}
}

func (w *walk) mark(id uint64) {
	expect(id < uint64(len(w.seen)) && !w.seen[id], id, "is referred to twice or out of range")
	w.seen[id] = true
}

// take reads a page with those that overflow from it, and marks them as seen.
func (w *walk) take(id uint64) (page []byte) {
	for at := id; at == id || at <= id+uint64(order.Uint32(page[12:])); at++ {
		w.mark(at)
		page = append(page, make([]byte, pageSize)...)
		if _, err := w.file.ReadAt(page[len(page)-pageSize:], int64(at)*pageSize); err != nil {
			panic(err)
		}
	}
	expect(order.Uint64(page) == id, id, "calls itself another")
	return slices.Clip(page)
}

// tree walks a page of a bucket and all below it. Its keys must lie below high and start with low: with a
// key in a parent that is not its child's first, bbolt files the child twice when it writes it back.
// nil is no bound.
func (w *walk) tree(page, low, high []byte, depth int) {
	id, flags, count := order.Uint64(page), order.Uint16(page[8:]), int(order.Uint16(page[10:]))
	expect(depth <= maxTreeDepth, id, "lies too deep")
	expect(flags == leafFlag || flags == branchFlag && count > 0, id, "is neither leaf nor branch")
	var key []byte
	for i := count - 1; i >= 0; i-- { // backwards, so that each key bounds what comes before it
		e := page[pageHeader+i*element:]
		if flags == branchFlag { // offset and length of the key, and the child
			key = e[order.Uint32(e):][:order.Uint32(e[4:])]
			w.tree(w.take(order.Uint64(e[8:])), key, high, depth+1)
		} else { // flags, offset and length of the key, and length of the value
			content := e[order.Uint32(e[4:]):]
			key = content[:order.Uint32(e[8:])]
			w.value(id, order.Uint32(e), slices.Clip(content[len(key):][:order.Uint32(e[12:])]), depth+1)
		}
		expect(len(key) > 0 && (high == nil || bytes.Compare(key, high) < 0), id, "has keys out of order")
		high = key
	}
	expect(low == nil || bytes.Equal(key, low), id, "does not begin as its parent says")
}

// value walks a value that is a bucket: a tree of its own, or, while it is small, a leaf page inside the value.
func (w *walk) value(holder uint64, flags uint32, value []byte, depth int) {
	if flags == 0 {
		return
	}
	expect(flags == bucketElement, holder, "has an element with unknown flags")
	root := value[bucketHeader:]
	if id := order.Uint64(value); id != 0 {
		root = w.take(id)
	} else {
		expect(order.Uint64(root) == 0 && order.Uint16(root[8:]) == leafFlag && order.Uint32(root[12:]) == 0, holder, "has a small bucket that makes no sense")
	}
	w.tree(root, nil, nil, depth)
}

// freelist marks the free pages. One that is in use as well would be overwritten.
func (w *walk) freelist(page []byte) {
	expect(order.Uint16(page[8:]) == freelistFlag, order.Uint64(page), "is not the free list")
	list, count := page[pageHeader:], uint64(order.Uint16(page[10:]))
	if count == 0xFFFF { // too many for the header: the first element counts
		count, list = order.Uint64(list), list[8:]
	}
	for i := range count {
		w.mark(order.Uint64(list[8*i:]))
	}
}
