//go:build !unix

package main

// giveToOwner does nothing on Windows, where a file inherits the access list of its directory.
func giveToOwner(string) error { return nil }
