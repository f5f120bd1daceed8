package support

import (
	"errors"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The error of a run is written by the user's program, and can hold a secret in any form. This file removes it from each field
// that carries it.

// omitted replaces the text of an error.
const omitted = "(omitted)"

// OmitErrors removes the errors of runs from a node's status, which may be nil.
func OmitErrors(status *controlpb.ReadStatusResponse) {
	for _, p := range status.GetJobProblems() {
		if p.GetError() != "" {
			p.Error = omitted
		}
	}
	for _, f := range status.GetFindings() {
		if f.GetCode() == string(health.BackupFailed) { // its sentence quotes the error of the backup's run
			f.What = "a backup failed: " + omitted
		}
	}
}

func omitErrorsOfRecords(audit *controlpb.ReadAuditResponse) {
	for _, r := range audit.GetRecords() {
		if r.GetRun().GetError() != "" {
			r.Run.Error = omitted
		}
		if d := core.ParseDetails(core.EventSteppedDown, r.GetSubject()); d.Run.Error != "" {
			d.Run.Error = omitted
			r.Subject = d.String()
		}
	}
}

// rewriting returns a function that applies edit to the JSON of a message. Fields that this release does not know are dropped,
// because they may hold an error too.
func rewriting[T any, M interface {
	*T
	proto.Message
}](edit func(M)) func([]byte) ([]byte, error) {
	return func(content []byte) ([]byte, error) {
		message := M(new(T))
		if (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(content, message) != nil { // its error may quote the content
			return nil, errors.New("the answer is unreadable; check that this address reaches a node, and use the omnirelay of its release")
		}
		edit(message)
		return append(wire.JSON(message), '\n'), nil
	}
}
