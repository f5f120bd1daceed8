// Package switches is not for use outside this module. It turns the changes on and off that ci/protocols has compiled into a copy
// of the registry. It is not safe for concurrent use.
package switches

import "math"

// Kind says what a change does.
type Kind string

// The kinds of changes. A log must notice each change, except those of the kind Other, which only guide the choice of logs.
const (
	Rule      Kind = "rules"                   // switches a rule on in the previous released protocol
	Use       Kind = "single uses of rules"    // the same in one place, for a rule that has several
	Placement Kind = "conditions of placement" // replaces a condition by true or false
	Other     Kind = "other conditions"        // the same in the rest of Apply
)

// Change describes one switch. The number of a switch is its index in the list of all changes.
type Change struct {
	Name     string // without file and line, so that it survives most edits
	Place    string
	Kind     Kind
	Protocol uint32 // in which a rule is switched on; 0 for a condition
}

// Max limits the number of switches.
const Max = 1 << 14

var (
	on, differed [Max]bool
	fresh        []int
	left         = math.MaxInt
)

// Set turns the given switches on and all others off. Since a change can cause an endless loop, [On] then panics after limit calls.
func Set(limit int, numbers ...int) {
	on, differed, fresh, left = [Max]bool{}, [Max]bool{}, nil, limit
	for _, n := range numbers {
		on[n] = true
	}
}

// Left returns how many calls of [On] the limit still allows.
func Left() int { return left }

// On reports whether a switch is on.
func On(n int) bool {
	if left--; left < 0 {
		panic("endless loop")
	}
	return on[n]
}

// Saw returns the original value of a condition, and notes whether the switch would have changed it.
func Saw(n int, changed, original bool) bool {
	if changed != original && !differed[n] {
		differed[n], fresh = true, append(fresh, n)
	}
	return original
}

// Differed returns the switches that would have changed a value. It returns each only once after [Set].
func Differed() (numbers []int) {
	numbers, fresh = fresh, nil
	return numbers
}
