// Package runenv lets a test replace the kernel's clock and the child processes of the supervisor, so that mesh run works
// in virtual time.
package runenv

import "context"

// Machine runs simulated commands.
type Machine interface {
	// Boottime reads the clock of the deadlines, in nanoseconds.
	Boottime() int64
	// Start starts a command, which is asked to stop at termAt and killed at killAt.
	Start(env []string, termAt, killAt int64) Command
}

// Command is a simulated command with its helper processes.
type Command interface {
	// Extend replaces the deadlines.
	Extend(termAt, killAt int64)
	// Stop asks the command to exit.
	Stop()
	// Kill ends the command at once.
	Kill()
	// Wait returns when the command has exited or was killed. It calls told if termAt comes first.
	Wait(told func()) (code int, exited bool)
}

type key struct{}

// With returns a context under which the supervisor uses m.
func With(ctx context.Context, m Machine) context.Context { return context.WithValue(ctx, key{}, m) }

// From returns the machine that [With] has set, or nil.
func From(ctx context.Context) Machine {
	m, _ := ctx.Value(key{}).(Machine)
	return m
}
