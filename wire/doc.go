// Package wire converts between the types of core and the public API: its messages (controlpb), their JSON, and its
// refusals. It checks the form of what it reads; core checks the meaning.
package wire
