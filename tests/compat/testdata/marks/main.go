// Command marks admits fencing tokens at a guard that keeps its high-water marks in a file.
// It is built against the release whose fixtures are written.
//
// usage: marks FILE SCOPE=FENCE...
package main

import (
	"context"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/adapters/fence"
)

func main() {
	marks, err := fence.OpenFile(os.Args[1])
	check(err)
	guard, err := fence.New(context.Background(), fence.Options{Marks: marks})
	check(err)
	for _, pair := range os.Args[2:] {
		scope, number, _ := strings.Cut(pair, "=")
		token, err := strconv.ParseUint(number, 10, 64)
		check(err)
		check(guard.Admit(context.Background(), scope, token))
	}
	check(marks.Close())
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
