// Command core runs three replicas and a member over its own network, disk and clock. Every message travels as bytes, and each
// replica saves its state in a file. It restarts one node and then all of them, and the fencing token rises each time.
//
// To start your own program, copy this directory, and point the replace line of go.mod at your clone.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

const scope = "billing"

var voters = []core.NodeID{1, 2, 3}

// cluster is the program's event loop. Its clock is simulated, so that the example does not wait for leases.
type cluster struct {
	now    core.Time
	dir    string
	nodes  map[core.NodeID]*node
	member *member
}

func main() {
	dir, err := os.MkdirTemp("", "core")
	check(err)
	defer os.RemoveAll(dir)
	c := &cluster{now: core.Time(time.Hour), dir: dir, nodes: map[core.NodeID]*node{}}

	c.start(voters...)
	declare := &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{{Id: scope}}}}
	c.nodes[1].receive(corelog.Input{Request: &corelog.RequestInput{Command: &logpb.Command{RequestId: "declare", Kind: declare}}})
	c.elect("alice", 1)

	fmt.Println("alice and node 1 crash, and the node restarts from its file")
	c.start(1)
	c.elect("bob", 1)

	fmt.Println("bob and all nodes crash, and the nodes restart from their files")
	c.start(voters...)
	c.elect("carol", 2)
}

// start replaces the processes of some nodes. Only their files survive.
func (c *cluster) start(ids ...core.NodeID) {
	for _, id := range ids {
		c.nodes[id] = newNode(c, id)
	}
}

// elect replaces the member by one that connects to a node, and runs the cluster until it leads. A real loop sleeps until input
// arrives, or until the Deadline of its drive or member.
func (c *cluster) elect(name string, via core.NodeID) {
	c.member = newMember(name, c.nodes[via], c.now)
	for end := c.now.Add(time.Minute); c.now < end; c.now = c.now.Add(time.Millisecond) {
		for _, id := range voters {
			check(c.nodes[id].drive.Turn())
		}
		c.member.turn(c.now)
		if token, leads := c.member.Holds(scope, c.now); leads {
			fmt.Println(token.LeaderID, "leads with fence", token.Fence)
			return
		}
	}
	log.Panicf("%s was not elected within a minute", name)
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}
