package explain

import (
	"fmt"
	"time"
)

func (e *explanation) keepsFailing() string {
	o := e.details.Failing
	if o.Attempts < 2 { // the other sentences describe the latest failure
		return ""
	}
	text := fmt.Sprintf("%d attempts in a row to serve it have failed since %s; the leaders' logs have the errors.", o.Attempts, timeText(o.SinceWall))
	if e.status.Led && !e.status.Opening {
		text += " It counts as served again once a leader has lasted a minute."
	}
	return text
}

func (e *explanation) notOpen() string {
	if e.contest.OpenFailed && !e.status.Led {
		return "The last try to open the shard failed; the log of its previous leader has the error."
	}
	if !e.status.Opening {
		return ""
	}
	return fmt.Sprintf("%s has not opened the shard after %v, so calls for it wait or fail.",
		leaderName(e.leader), time.Duration(max(0, e.atNs-e.leader.IssuedAtWall)).Round(100*time.Millisecond))
}
