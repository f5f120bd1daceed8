package core

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
)

// CheckProcess checks the name of a process: at most MaxProcess letters, digits, '.', '_' and '-'. It accepts an empty name.
func CheckProcess(field, name string) error {
	if name == "" {
		return nil
	}
	return checkName(field, name, MaxProcess)
}

// ProcessName returns the name by which a session's process is addressed: the name that it gave itself, or session-ID.
func ProcessName(given string, session SessionID) string {
	if given != "" {
		return given
	}
	return "session-" + strconv.FormatUint(uint64(session), 10)
}

// ProcessID returns MEMBER/PROCESS, or only the member's id if process is empty.
func ProcessID(member, process string) string {
	if process == "" {
		return member
	}
	return member + "/" + process
}

// CheckLabel checks a label that is written as KEY=VALUE. The value must not be empty.
func CheckLabel(field, label string) error {
	key, value, _ := strings.Cut(label, "=")
	if err := cmp.Or(checkName(field, key, MaxLabelKey), CheckText(field, value, MaxLabelValue)); err != nil {
		return err
	}
	if value == "" {
		return Invalid(field, "%q has no value; want KEY=VALUE, such as zone=eu-west-1a", label)
	}
	return nil
}

// CheckPlacement checks the placement of a scope. It accepts nil and an empty placement.
func CheckPlacement(p *logpb.Placement) error {
	switch {
	case p == nil, p.Label == "" && len(p.Values) == 0 && !p.Spread && p.StableNs == nil:
		return nil
	case len(p.Values) == 0 && !p.Spread:
		return Invalid("placement", "neither lists values nor spreads; list the preferred values of the label, or set spread")
	case len(p.Values) > MaxZones:
		return Invalid("placement.values", "%d values; at most %d are allowed", len(p.Values), MaxZones)
	case StableFor(p) < 0 || StableFor(p) > MaxStableFor:
		return Invalid("placement.stableFor", "%v; want 0 to %v", StableFor(p), MaxStableFor)
	}
	for i, value := range p.Values {
		if err := CheckText("placement.values", value, MaxLabelValue); err != nil {
			return err
		}
		if value == "" || slices.Contains(p.Values[:i], value) {
			return Invalid("placement.values", "%q is empty or listed twice; list each value once", value)
		}
	}
	return checkName("placement.label", p.Label, MaxLabelKey)
}

// StableFor returns how long a process must have been responsive before a scope with this placement moves to it from
// another zone.
func StableFor(p *logpb.Placement) time.Duration {
	if p == nil || p.StableNs == nil {
		return DefaultStableFor
	}
	return time.Duration(*p.StableNs)
}

// LabelCapacity is the session label that limits how many scopes of [KindShard] the session leads and prepares for. A label
// works with every client.
const LabelCapacity = "shard-capacity"

// CapacityOf returns the capacity that a session's labels state. It returns 0 if they state none, or an invalid one.
func CapacityOf(labels map[string]string) int {
	n, err := strconv.Atoi(cmp.Or(labels[LabelCapacity], "0"))
	if err != nil || n < 0 || n > MaxLeads {
		return 0
	}
	return n
}

// LabelHoldsLocks is a session label. With the value "true" it says that the session leads each scope for one piece of work, which a
// move would interrupt, so rebalancing leaves its scopes alone.
const LabelHoldsLocks = "holds-locks"

// LabelPrepareTimeout is the session label that says for how many milliseconds the session may prepare for a handover, from
// [MaxPrepare] to [MaxPrepareTimeout].
const LabelPrepareTimeout = "prepare-timeout-ms"

// PrepareTimeoutOf returns the time to prepare that a session's labels state, within its bounds. It returns [MaxPrepare] if they
// state no number.
func PrepareTimeoutOf(labels map[string]string) time.Duration {
	ms, err := strconv.ParseInt(cmp.Or(labels[LabelPrepareTimeout], "0"), 10, 64)
	if err != nil || ms < MaxPrepare.Milliseconds() {
		return MaxPrepare
	}
	return time.Duration(min(ms, MaxPrepareTimeout.Milliseconds())) * time.Millisecond
}
