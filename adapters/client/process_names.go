package client

import (
	"fmt"
	"sync"
)

// defaultNames holds the default process names of this program's open clients.
var defaultNames = processNames{taken: map[string]bool{}, skip: map[string]int{}}

// processNames hands out the names BASE, BASE-2, BASE-3 and so on.
type processNames struct {
	mu    sync.Mutex
	taken map[string]bool
	skip  map[string]int // by base, how many of its first names are taken; without it, n clients would try n²/2 names
}

// take returns the first free name, and a function that frees it.
func (p *processNames) take(base string) (name string, free func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.skip[base] + 1
	for p.taken[numberedName(base, n)] {
		n++
	}
	name = numberedName(base, n)
	p.taken[name], p.skip[base] = true, n
	return name, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.taken, name)
		p.skip[base] = min(p.skip[base], n-1)
	}
}

func numberedName(base string, n int) string {
	if n == 1 {
		return base
	}
	return fmt.Sprintf("%s-%d", base, n)
}
