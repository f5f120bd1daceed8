package main

import (
	"math"
	"slices"
)

// risk is the highest probability with which a deployment that breaks a bound may pass it.
const risk = 0.05

// chanceOfAtMost returns the probability of at most k events in n independent trials that each have probability p.
func chanceOfAtMost(k, n int, p float64) float64 {
	logFactorial := func(n int) float64 {
		v, _ := math.Lgamma(float64(n + 1))
		return v
	}
	sum := 0.0
	for i := range min(k, n) + 1 {
		sum += math.Exp(logFactorial(n) - logFactorial(i) - logFactorial(n-i) + float64(i)*math.Log(p) + float64(n-i)*math.Log1p(-p))
	}
	return sum
}

// roundsOf returns the numbers of samples at which a study looks at its results: each is twice the one before.
func roundsOf(first, last int) []int {
	var all []int
	for n := first; n < last; n *= 2 {
		all = append(all, n)
	}
	return append(all, last)
}

// trimRounds ends a round early if fewer whole seeds are enough for all bounds to pass in it. The last round keeps its size.
func trimRounds(rounds []int, bounds []bound) []int {
	needed := 0
	for _, b := range bounds {
		needed = max(needed, (b.samplesNeeded(risk/2)+faultsPerSeed-1)/faultsPerSeed*faultsPerSeed)
	}
	if i, _ := slices.BinarySearch(rounds, needed); i > 0 && i < len(rounds)-1 {
		rounds[i] = needed
	}
	return rounds
}

// riskAt returns the part of [risk] that the bound may spend in one round. Every round is another chance to pass by luck,
// so each that is large enough for a pass spends half of what is left, and the last spends the rest.
func (b bound) riskAt(rounds []int, round int) float64 {
	left := risk
	for _, n := range rounds[:round] {
		if n >= b.samplesNeeded(left/2) {
			left /= 2
		}
	}
	if round == len(rounds)-1 {
		return left
	}
	return left / 2
}
