package service

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/server/streams"
)

// APIHTTP labels the metrics of all HTTP requests but streams. Package streams has the other labels.
const APIHTTP = "http"

// Metrics is the part of telemetry.Metrics that the operations use. That package links Prometheus and gossip.
type Metrics interface {
	streams.Metrics
	RequestRefused(api, reason string)
	RollbackSeen(member string, led core.Claim, evidence string)
}

type uncounted struct{}

func (uncounted) StreamOpened(string, string) func()      { return func() {} }
func (uncounted) StreamRefused(string)                    {}
func (uncounted) StreamResynced(string)                   {}
func (uncounted) StreamCut(string)                        {}
func (uncounted) RequestRefused(string, string)           {}
func (uncounted) RollbackSeen(string, core.Claim, string) {}
