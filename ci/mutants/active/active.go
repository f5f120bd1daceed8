// Package active selects one of the mutants that are compiled into a program, and records which of them a run reaches.
// Only the mutated copies of core and the worker import it.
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
	number, _ = strconv.Atoi(os.Getenv(Variable))
	reached   [MaxMutants + 1]bool
)

// Is reports whether a mutant is the active one.
func Is(mutant int) bool {
	reached[mutant] = true
	return mutant == number
}

// Pick returns mutated if the mutant is active, and original otherwise.
func Pick[T any](mutant int, original, mutated T) T {
	if Is(mutant) {
		return mutated
	}
	return original
}

// Reached lists the mutants whose code has run in this process.
func Reached() (mutants []int) {
	for mutant, is := range &reached {
		if is {
			mutants = append(mutants, mutant)
		}
	}
	return mutants
}

// Outcome is what the worker prints about its run.
type Outcome struct {
	Failure string // the violated property, or how the run went out of control; empty: it passed
	Hash    string
	Reached []int
}
