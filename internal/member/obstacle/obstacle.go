// Package obstacle names what can keep a session from leading a scope. The service and the SDK share these values of
// ExplainWaitResponse.obstacle.
package obstacle

// These are the obstacles, in the order of their precedence.
const (
	Undeclared      = "undeclared"
	Retiring        = "retiring"
	ScopeCordoned   = "scope-cordoned"
	Elected         = "elected" // the session itself leads
	Led             = "led"
	MemberCordoned  = "member-cordoned"
	ZoneDrained     = "zone-drained"
	ProcessCordoned = "process-cordoned"
	Vacant          = "vacant"
)
