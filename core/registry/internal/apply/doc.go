// Package apply executes the log: every command, every new fencing token, and the restore of a snapshot. Start at [Machine.Apply].
//
// It is frozen: a change to any result here needs a new rule in package rule, even for the text of a refusal.
//
// It reads and writes the tables, and asks package election who wins. It exports only its entry points, so no query or plan can call a
// command.
package apply
