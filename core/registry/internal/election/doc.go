// Package election decides who wins: it ranks the candidates of a scope, chooses the successor of a handover, and asks package
// placement who may take a shard. The election rule is in ranking.go.
//
// It is frozen: a change to any result here needs a new rule in package rule. The registrar's plans, which use the same ranking and may
// change, are in package registry.
//
// It reads the tables, and writes only to its own ballots and forecasts. Package apply carries out its choices.
package election
