//go:build !unix

package main

import "os"

// This system has no such signals.
var pause, resume os.Signal
