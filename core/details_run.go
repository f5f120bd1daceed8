package core

import (
	"strconv"
	"strings"
)

// RunDetails describe the run of a job that a record ends. The run lasted until the time of the record. Result is empty
// in all other records, and before protocol 6.
type RunDetails struct {
	Key, Schedule string
	Attempt       uint32
	StartedNs     int64  // Unix time
	Result        string // [RunSucceeded], [RunFailed] or [RunInterrupted]
	Error         string
}

// Users choose keys, schedules and errors, and spaces separate the details.
var (
	escapeSpaces   = strings.NewReplacer("%", "%25", " ", "%20")
	unescapeSpaces = strings.NewReplacer("%25", "%", "%20", " ")
)

func (r RunDetails) appendTo(b []byte) []byte {
	if r.Result == "" {
		return b
	}
	b = appendDetail(b, "key=", escapeSpaces.Replace(r.Key))
	b = appendDetail(b, "schedule=", escapeSpaces.Replace(r.Schedule))
	b = appendDetail(b, "attempt=", strconv.FormatUint(uint64(r.Attempt), 10))
	b = appendDetail(b, "started=", strconv.FormatInt(r.StartedNs, 10))
	b = appendDetail(b, "result=", r.Result)
	return appendDetail(b, "error=", escapeSpaces.Replace(r.Error))
}

// set reads one detail. An invalid number reads as 0.
func (r *RunDetails) set(key, value string) {
	switch key {
	case "key":
		r.Key = unescapeSpaces.Replace(value)
	case "schedule":
		r.Schedule = unescapeSpaces.Replace(value)
	case "attempt":
		n, _ := strconv.ParseUint(value, 10, 32)
		r.Attempt = uint32(n)
	case "started":
		r.StartedNs, _ = strconv.ParseInt(value, 10, 64)
	case "result":
		r.Result = value
	case "error":
		r.Error = unescapeSpaces.Replace(value)
	}
}
