package check

import (
	"math/rand/v2"
	"testing"

	"github.com/anishathalye/porcupine"
)

func TestOrderableAgreesWithAnExhaustiveSearch(t *testing.T) {
	fit := func(steps int, o *operation) bool { return o.revision>>steps&1 == 1 }
	model := porcupine.Model{
		Init: func() any { return 0 },
		Step: func(state, input, _ any) (bool, any) {
			steps, o := state.(int), input.(*operation)
			if o.step > 0 {
				return o.step == steps+1, o.step
			}
			return fit(steps, o), steps
		},
	}
	rng, results := rand.New(rand.NewPCG(1, 0)), map[bool]int{}
	for range 5000 {
		ops, history := make([]operation, 8), make([]porcupine.Operation, 8)
		for i := range ops {
			o := &ops[i]
			if o.call, o.revision = rng.Int64N(20), rng.Uint64N(32); i < 4 {
				o.step, o.call = i+1, int64(4*i)+rng.Int64N(8)
			}
			o.back = o.call + rng.Int64N(8)
			history[i] = porcupine.Operation{Input: o, Call: o.call, Return: o.back}
		}
		want := porcupine.CheckOperations(model, history)
		if got := orderable(ops, fit); got != want {
			t.Fatalf("got %v, want %v for %+v", got, want, ops)
		}
		results[want]++
	}
	if min(results[true], results[false]) < 500 {
		t.Errorf("the histories are one-sided: %v", results)
	}
}
