// Package wire converts between the types of [core] and the messages of the public API.
//
// Most applications use the SDK instead. Import this package to decode the JSON of the HTTP API ([Event], [Token],
// [Problem]), or to implement a client or server of the gRPC API in [controlpb].
//
// The conversions check only the form of a message, and the registry checks its meaning. Every error is a
// *[core.Error] that names the field as it is spelled in JSON. A function that converts a request returns a log
// command without an actor, which the node adds. If it also returns an error, the command must not be used.
package wire
