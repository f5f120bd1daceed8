package kernel

import (
	"encoding/binary"
	"fmt"
	"math/bits"
)

// Digest combines everything that happens in a run into one hash: two runs of one seed must
// end with the same. It is not cryptographic; it only has to be fast and to depend on every
// Word and on their order.
type Digest struct{ a, b uint64 }

// Word adds one word.
func (d *Digest) Word(v uint64) {
	d.a = bits.RotateLeft64(d.a^v, 27)*0x9e3779b97f4a7c15 + 0x52dce729
	d.b = bits.RotateLeft64(d.b+v, 31)*0xbf58476d1ce4e5b9 ^ d.a
}

// Words adds several words.
func (d *Digest) Words(vs ...uint64) {
	for _, v := range vs {
		d.Word(v)
	}
}

// Bytes adds a byte slice and its length.
func (d *Digest) Bytes(p []byte) {
	d.Word(uint64(len(p)))
	for len(p) >= 8 {
		d.Word(binary.LittleEndian.Uint64(p))
		p = p[8:]
	}
	var last uint64
	for i, b := range p {
		last |= uint64(b) << (8 * i)
	}
	d.Word(last)
}

// Text adds a string and its length.
func (d *Digest) Text(s string) {
	d.Word(uint64(len(s)))
	var v uint64
	for i := 0; i < len(s); i++ {
		v = v<<8 | uint64(s[i])
		if i%8 == 7 {
			d.Word(v)
			v = 0
		}
	}
	d.Word(v)
}

func (d *Digest) String() string { return fmt.Sprintf("%016x%016x", d.a, d.b) }

// DigestFrom returns a digest that starts from a seed.
func DigestFrom(seed uint64) Digest { return Digest{a: seed} }

// Sum returns the two halves of the hash.
func (d *Digest) Sum() (a, b uint64) { return d.a, d.b }
