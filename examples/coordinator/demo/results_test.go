package main

import "testing"

func TestTheLedgerCheckCanFail(t *testing.T) {
	for output, want := range map[string]int{
		"listening on :1\nshard/a/0 7 x\nshard/a/1 5 x\nshard/a/0 8 x\n": 3,
		"shard/a/0 8 x\nshard/a/0 7 x\n":                                 0,
		"shard/a/0 soon\n":                                               0,
		"listening on :1\n":                                              0,
	} {
		if writes, err := checkLedger(output); writes != want || (err == nil) != (want > 0) {
			t.Errorf("%q: got %d writes and %v, want %d", output, writes, err, want)
		}
	}
}

func TestOrdersAreJudgedByWhoAnswered(t *testing.T) {
	a, b := &actor{name: "a"}, &actor{name: "b"}
	good, failing := orders{"a": 30, "b": 10}, orders{"a": 30, "b": 10, "failed": 99}
	if !good.servedBy(a, b) || good.servedBy(a) || failing.servedBy(a, b) || failing.busiest() != 1.5 {
		t.Errorf("misjudged %v or %v", good, failing)
	}
}
