// Package lamp takes the stale bugs of TestAStaleInjectedBugIsFound.
package lamp

var on bool

func Press() {
	on = !on
}
