package main

import (
	"fmt"
	"io"
	"sync"

	"github.com/omnirelay/leadership/cmd/internal/terminal"
)

// maxHeldNotes is how many of the latest messages --quiet keeps for the case that the run fails.
const maxHeldNotes = 20

// runNotes prints the progress messages of omnirelay run, or holds them back. It is safe for concurrent use.
type runNotes struct {
	out   io.Writer
	quiet bool

	mu   sync.Mutex
	held []string
}

func (n *runNotes) add(text string) {
	if !n.quiet {
		n.print(text)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held = append(n.held[max(len(n.held)+1-maxHeldNotes, 0):], text)
}

// flush prints the messages that were held back.
func (n *runNotes) flush() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, text := range n.held {
		n.print(text)
	}
	n.held = nil
}

// print escapes control characters, because the text may come from a node.
func (n *runNotes) print(text string) { fmt.Fprintln(n.out, "omnirelay:", terminal.Clean(text)) }
