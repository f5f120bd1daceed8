package conform

import (
	"net"
	"os"

	"github.com/omnirelay/leadership/internal/system/clock"
)

// Machine is where the nodes and the member run. The suite's own tests use one in virtual time.
type Machine interface {
	clock.Source
	// Listen listens on a free loopback port.
	Listen() (net.Listener, error)
	// Start starts a member with additional environment variables. It may keep files in dir.
	Start(command, env []string, dir string) (Member, error)
}

// Member is the program under test.
type Member interface {
	Send(line string)        // writes to its standard input
	Lines() <-chan string    // its standard output; closed at the end
	Done() <-chan struct{}   // closed when it has ended
	Ended() bool             // whether Done is closed
	State() *os.ProcessState // how it has ended
	Pause()
	Resume()
	Stop() (log string) // kills it, and returns the end of its standard error
}

// localMachine has real time, sockets and processes.
type localMachine struct{ clock.Clock }

func (*localMachine) Listen() (net.Listener, error) { return net.Listen("tcp", loopback+":0") }
