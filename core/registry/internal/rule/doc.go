// Package rule names what each protocol version changed, and says which version a command needs. It reads no state, and writes none.
//
// It is frozen: a released rule keeps its version. To change what the registry does, add a rule for the next version, test for it
// with g.Follows(rule.Name), and keep the earlier behaviour for older entries.
package rule
