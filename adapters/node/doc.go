// Package node runs a whole node of a cluster inside a Go program. It is what leaderd serve runs.
package node
