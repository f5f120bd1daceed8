package client

import (
	"testing"
	"time"
)

// Whoever looks for another node is not sent to the one that is silent, while others are known.
func TestASilentNodeIsCalledLast(t *testing.T) {
	var known nodes
	known.set([]string{"a:1", "b:1", "c:1"})
	e := known.inTurn(time.Second, time.Second)
	e.hint("a:1")
	for range 10 {
		if address, _ := e.pick(time.Time{}, "a:1"); address == "a:1" {
			t.Fatal("the silent node is called")
		}
	}
	known.set([]string{"a:1"})
	if address, _ := e.pick(time.Time{}, "a:1"); address != "a:1" {
		t.Errorf("%q is called, and only one node is known", address)
	}
}
