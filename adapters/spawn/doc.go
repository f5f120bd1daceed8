// Package spawn is not for use outside this module. It starts and stops child processes, and finds free ports for them.
package spawn
