// Package controlpb contains the messages of the public API, and its gRPC clients and servers. The code is generated
// from the protobuf package omnirelay.mesh.control.v1.
package controlpb
