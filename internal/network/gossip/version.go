package gossip

import (
	"slices"
	"strconv"
	"strings"
)

// versionRange is what versions a mesh works with, both ends included. A missing end
// sets no bound; a number that a bound leaves out may be any: up to 1 admits 1.9.
type versionRange struct{ min, max string }

// holds tells whether the mesh works with a version. One that cannot be read is outside
// of every range that has a bound.
func (r versionRange) holds(text string) bool {
	if r == (versionRange{}) {
		return true
	}
	v, lowest, highest := numbersOf(text), numbersOf(r.min), numbersOf(r.max)
	full := append(v, 0, 0, 0)
	return v != nil && slices.Compare(full[:len(lowest)], lowest) >= 0 && slices.Compare(full[:len(highest)], highest) <= 0
}

// numbersOf returns the numbers of a version, up to three; nil: it is none. What follows a dash or a
// plus is for people.
func numbersOf(version string) (numbers []uint64) {
	version, _, _ = strings.Cut(strings.TrimPrefix(version, "v"), "+")
	version, _, _ = strings.Cut(version, "-")
	for part := range strings.SplitSeq(version, ".") {
		n, err := strconv.ParseUint(part, 10, 32)
		if err != nil || len(numbers) == 3 {
			return nil
		}
		numbers = append(numbers, n)
	}
	return numbers
}
