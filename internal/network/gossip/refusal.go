package gossip

import (
	"errors"
	"strings"
)

// Refusals counts the gossip traffic that was refused, by reason.
type Refusals struct {
	Key       uint64 // not encrypted with any of our keys
	Label     uint64 // labelled for another cluster, or not gossip at all
	Cluster   uint64 // a member that names another cluster
	Metadata  uint64 // a member whose name, address or profile is invalid
	Full      uint64 // a new member when maxMembers are known
	Ended     uint64 // a delayed packet from a member that has left
	Malformed uint64 // a message that cannot be decoded
	Busy      uint64 // a connection that displaced another because all connection slots were in use
}

// refuseMember counts the reason, if any, for which a member was not admitted.
func (c *counts) refuseMember(err error) {
	if err == nil {
		return
	}
	c.change(func(s *Stats) {
		switch {
		case errors.Is(err, errCluster):
			s.Refused.Cluster++
		case errors.Is(err, errFull):
			s.Refused.Full++
		case errors.Is(err, errEnded):
			s.Refused.Ended++
		default:
			s.Refused.Metadata++
		}
	})
}

// refuseLogged counts the refusals that memberlist reports only in its log.
func (c *counts) refuseLogged(line string) {
	line = strings.ToLower(line)
	has := func(parts ...string) bool {
		for _, part := range parts {
			if strings.Contains(line, part) {
				return true
			}
		}
		return false
	}
	switch {
	case has("unacceptable label", "label header"):
		c.change(func(s *Stats) { s.Refused.Label++ })
	case has("decrypt", "is not encrypted", "encryption is not configured"):
		c.change(func(s *Stats) { s.Refused.Key++ })
	case has("failed to decode", "failed to receive", "failed to read remote state", "failed to decompress", "msg type (", "invalid checksum"):
		c.change(func(s *Stats) { s.Refused.Malformed++ })
	}
}
