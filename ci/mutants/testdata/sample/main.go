// Command sample has a place for every kind of mutant.
package main

import "fmt"

type pair struct{ a, b int }

func main() {
	p, ok := pair{1, 2}, true
	if p.a < 2 && ok {
		p.b += 10
	}
	fmt.Println(p.a == 1, p)
}
