// Package controlpb is the schema of the public API, with its gRPC clients and servers.
// It is generated from the .proto files beside it.
package controlpb
