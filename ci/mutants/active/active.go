// Package active is not for use outside this module. It selects one of the mutants that are compiled into a program,
// and records which of them a run reaches. Only the mutated copies of core and the worker import it.
package active

import (
	"os"
	"strconv"
)

const (
	// Variable names the environment variable that holds the number of the active mutant. Mutants count from 1.
	Variable = "LEADERSHIP_MUTANT"
	// MaxMutants is the highest number of a mutant.
	MaxMutants = 100_000
)

var (
	number, _        = strconv.Atoi(os.Getenv(Variable))
	reached, differs [MaxMutants + 1]bool
)

// Is reports whether a mutant is the active one, at a place where it always does something else than the original.
func Is(mutant int) bool {
	reached[mutant], differs[mutant] = true, true
	return mutant == number
}

// Skips reports whether the active mutant replaces a condition. If not, the condition's value goes through [Saw].
func Skips(mutant int) bool { return mutant == number }

// Saw notes the value that a mutant would have had, and returns the original.
func Saw[T comparable](mutant int, mutated, original T) T {
	reached[mutant] = true
	differs[mutant] = differs[mutant] || mutated != original
	return original
}

// Pick returns mutated if the mutant is active, and original otherwise.
func Pick[T comparable](mutant int, original, mutated T) T {
	if Skips(mutant) {
		return mutated
	}
	return Saw(mutant, mutated, original)
}

// Reached lists the mutants whose code has run in this process, and those of them that would have had another value.
func Reached() (all, different []int) {
	for mutant, is := range &reached {
		if is {
			all = append(all, mutant)
		}
		if differs[mutant] {
			different = append(different, mutant)
		}
	}
	return all, different
}

// Outcome is what the worker prints about its run.
type Outcome struct {
	Failure string // the violated property, or how the run went out of control; empty: it passed
	Hash    string
	// Reached lists the mutants whose code ran. Only those in Different could have changed the run.
	Reached, Different []int
}
