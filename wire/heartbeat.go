package wire

import (
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// HeartbeatHeader is the response header in which a node promises to send data on an event stream at least once in so
// many milliseconds.
const HeartbeatHeader = "leadership-heartbeat-ms"

// MinHeartbeat and MaxHeartbeat bound the heartbeat interval of an event stream.
const (
	MinHeartbeat = 100 * time.Millisecond
	MaxHeartbeat = 5 * time.Minute
)

const reasonHeartbeat = "heartbeat"

// Heartbeat returns the event that a node sends on a quiet stream, if the caller has asked for heartbeats.
func Heartbeat() *controlpb.LeadershipEvent {
	return &controlpb.LeadershipEvent{Kind: controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_OBSERVED, Reason: reasonHeartbeat}
}

// IsHeartbeat reports whether e is a [Heartbeat].
func IsHeartbeat(e *controlpb.LeadershipEvent) bool {
	return e.GetKind() == controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_OBSERVED && e.GetReason() == reasonHeartbeat
}

// OverloadHeader is the request header with which a member asks to be told when the cluster is overloaded. Its value is ignored.
const OverloadHeader = "leadership-overload-notices"
