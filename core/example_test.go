package core_test

import (
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/core"
)

// A resource uses a guard to refuse a former leader that wakes up after a long pause.
func Example() {
	guard := core.NewGuard(nil) // after a restart, pass the marks that you stored
	write := func(leader core.Token, value string) {
		var stale *core.StaleError
		switch err := guard.Admit(leader.Scope, leader.Fence); {
		case errors.As(err, &stale):
			fmt.Printf("refused %s: fencing token %d is below %d\n", leader.LeaderID, stale.Fence, stale.Required)
		case err != nil:
			fmt.Println("invalid request:", err)
		default: // store value and guard.Mark(leader.Scope) in one atomic step
			fmt.Printf("%s wrote %q\n", leader.LeaderID, value)
		}
	}

	alice := core.Token{Scope: "billing", LeaderID: "alice", Fence: 7}
	bob := core.Token{Scope: "billing", LeaderID: "bob", Fence: 8}
	write(alice, "invoice 1")
	write(bob, "invoice 2")
	write(alice, "invoice 2")
	// Output:
	// alice wrote "invoice 1"
	// bob wrote "invoice 2"
	// refused alice: fencing token 7 is below 8
}
