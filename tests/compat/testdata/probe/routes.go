package main

// This file is added to leaderd of each release that has the Lease API, with go build -overlay.
// With LEADERSHIP_COMPAT_PROBE=routes leaderd prints the routes that openapi.json leaves out, and exits.

import (
	"fmt"
	"os"

	"github.com/omnirelay/leadership/adapters/kubernetes"
	"github.com/omnirelay/leadership/adapters/page"
)

func init() {
	if os.Getenv("LEADERSHIP_COMPAT_PROBE") != "routes" {
		return
	}
	for path, methods := range kubernetes.Routes {
		for _, method := range methods {
			fmt.Println(method, path)
		}
	}
	for path := range page.Paths {
		fmt.Println("GET", path)
	}
	os.Exit(0)
}
