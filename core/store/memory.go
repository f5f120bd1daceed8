package store

import (
	"bytes"
	"slices"
	"strings"
)

// Memory is a Server in memory, for the simulator and for tests. It is also the shortest driver.
type Memory struct {
	Identity string // see Sight.Server
	Clock    Clock  // what looks report

	version uint64
	head    []byte
	cells   []*Cell // by name; never modified
}

// Clone returns a copy.
func (m *Memory) Clone() *Memory {
	c := *m
	c.cells = slices.Clone(m.cells)
	return &c
}

// before is the number of cells whose names are less.
func (m *Memory) before(name string) int {
	n, _ := slices.BinarySearchFunc(m.cells, name, func(c *Cell, name string) int { return strings.Compare(c.Name, name) })
	return n
}

// Look is part of Server.
func (m *Memory) Look(r Range) (Sight, error) {
	s, size := Sight{Server: m.Identity, Version: m.version, Head: m.head, Clock: m.Clock}, 0
	for _, c := range m.cells[m.before(r.From):] {
		if size += len(c.Value); c.Name >= r.To || len(s.Cells) == r.Most || len(s.Cells) > 0 && size > r.Bytes {
			break
		}
		s.Cells = append(s.Cells, *c)
	}
	return s, nil
}

// Change is part of Server.
func (m *Memory) Change(c *Change) (version uint64, err error) {
	if c.Server != m.Identity || c.Head != nil && c.Version != m.version || len(c.Replaces) > 0 && !bytes.Equal(c.Replaces, m.head) {
		return 0, nil
	}
	if c.Head != nil {
		m.version, m.head = m.version+1, c.Head
	}
	for _, d := range c.Drop {
		m.cells = slices.Delete(m.cells, m.before(d[0]), m.before(d[1]))
	}
	for _, w := range c.Write {
		m.cells = slices.Replace(m.cells, m.before(w.Name), m.before(w.Name+"\x00"), &w)
	}
	return max(m.version, 1), nil
}

// InTurn is part of Server, for calls that do not overlap.
func (m *Memory) InTurn(change func() error) error { return change() }
