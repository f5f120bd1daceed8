// Package tables holds the registry's replicated state, the indexes that are derived from it, and its stored encodings.
//
// It is frozen: a change to any result here needs a new rule in package rule. It contains only what the protocol uses, so a new query
// belongs in package registry.
//
// Every higher layer may read the tables. Only this package and package apply may write to them, or call the methods that keep an
// index up to date, such as [Tables.AddScope]. The tables decide no election and execute no command.
package tables
