package auditdb

import (
	"cmp"
	"os"
	"slices"

	"github.com/omnirelay/leadership/core"
)

// sweep finds the blocks of a damaged file without using the tree above them. It also finds earlier versions of
// blocks in free pages, which is harmless because a record never changes.
type sweep struct {
	tree   tree
	blocks []location // in ascending order
	buffer []byte
}

type location struct {
	first, page uint64
	size        int
}

// sweepFile looks at every page of a file. It skips blocks that start before the record from.
func sweepFile(file *os.File, from uint64) sweep {
	s := sweep{tree: tree{file: file}, buffer: make([]byte, blockBytes)}
	if info, err := file.Stat(); err == nil {
		s.tree.pages = uint64(info.Size()) / pageSize
	}
	for id := uint64(2); id < s.tree.pages; id++ {
		for _, e := range s.blocksIn(id) {
			if first := order.Uint64(e.key); first >= from {
				s.blocks = append(s.blocks, location{first, id, len(e.value)})
			}
		}
	}
	slices.SortFunc(s.blocks, func(a, b location) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.size, b.size)) })
	return s
}

// blocksIn returns the blocks in a page, if it is a valid leaf. They are valid until the next call.
func (s sweep) blocksIn(page uint64) (blocks []entry) {
	n, _ := s.tree.node(page, s.buffer) // most pages are not the start of a node
	entries := n.entries
	for _, e := range n.entries {
		if e.bucket && string(e.key) == blocksBucket && len(e.value) > bucketHeader { // a small bucket is stored inline
			inline, _ := parseNode(e.value[bucketHeader:])
			entries = inline.entries
		}
	}
	for _, e := range entries {
		if len(e.key) == keySize && len(e.value) > checksumSize && e.value[checksumSize] == blockTag {
			blocks = append(blocks, e)
		}
	}
	return blocks
}

// runs returns the intact records of a block.
func (s sweep) runs(l location) [][]*core.Record {
	for _, e := range s.blocksIn(l.page) {
		if order.Uint64(e.key) == l.first {
			return intactRuns(e)
		}
	}
	return nil
}
