package service

import "github.com/omnirelay/leadership/core"

// The APIs that serve streams and requests, as the labels of metrics name them.
const (
	APISSE  = "sse"
	APIGRPC = "grpc"
	APIHTTP = "http" // all but streams
)

// Metrics is the part of telemetry.Metrics that the operations use. That package links Prometheus and gossip.
type Metrics interface {
	StreamOpened(api, protocol string) (closed func())
	StreamRefused(api string)
	StreamResynced(api string)
	StreamCut(api string)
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
