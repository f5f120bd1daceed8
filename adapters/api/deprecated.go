package api

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// This file accepts requests in the forms of release a59a86e.

// lastViewOf returns the number by which a keepalive names its last view: a position or a revision.
func lastViewOf(k *controlpb.KeepAliveRequest) uint64 {
	return cmp.Or(k.GetViewPosition(), k.GetViewRevision()) //nolint:staticcheck // serves the deprecated field
}

// hasViewAt reports whether a keepalive says, by the deprecated field, that its member has the view of this revision.
func hasViewAt(k *controlpb.KeepAliveRequest, revision uint64) bool {
	return k.GetViewRevision() == revision //nolint:staticcheck // serves the deprecated field
}

// Field numbers of ResignRequest. Release 5e687b5 reused the numbers that scope and fence_token had in a59a86e.
const (
	attachResign       protowire.Number = 6 // in AttachRequest
	oldScope, oldFence protowire.Number = 5, 6
	newScope           protowire.Number = 8 // fence_token follows it, as it did then
)

// upgradeResign rewrites, in place, an encoded resignation of a59a86e to the current field numbers. v is
// the message that data will be decoded into. Other data is left unchanged.
//
// The two forms cannot be confused. Field 6 is a nonzero integer in every valid request of a59a86e, and
// a list of strings in later releases, so its wire type differs.
func upgradeResign(data []byte, v any) {
	switch v.(type) {
	case *controlpb.AttachRequest:
		eachField(data, func(number protowire.Number, kind protowire.Type, _, value []byte) {
			if number == attachResign && kind == protowire.BytesType {
				resign, _ := protowire.ConsumeBytes(value)
				upgradeResign(resign, (*controlpb.ResignRequest)(nil))
			}
		})
	case *controlpb.ResignRequest:
		old := false
		eachField(data, func(number protowire.Number, kind protowire.Type, _, _ []byte) {
			old = old || number == oldFence && kind == protowire.VarintType
		})
		eachField(data, func(number protowire.Number, kind protowire.Type, tag, _ []byte) {
			if old && len(tag) == 1 && (number == oldScope || number == oldFence) {
				tag[0] = byte(protowire.EncodeTag(number-oldScope+newScope, kind))
			}
		})
	}
}

// eachField calls f with each field of an encoded message, up to the first malformed one.
func eachField(data []byte, f func(number protowire.Number, kind protowire.Type, tag, value []byte)) {
	for len(data) > 0 {
		number, kind, size := protowire.ConsumeField(data)
		if size < 0 {
			return // the decoder reports it
		}
		_, _, tag := protowire.ConsumeTag(data)
		f(number, kind, data[:tag], data[tag:size])
		data = data[size:]
	}
}

const timeoutHeader = "Grpc-Timeout"

var timeoutUnits = map[byte]time.Duration{'H': time.Hour, 'M': time.Minute, 'S': time.Second, 'm': time.Millisecond, 'u': time.Microsecond, 'n': time.Nanosecond}

// withTimeoutHeader returns the context of an HTTP request, with the deadline of its Grpc-Timeout header, if any.
func withTimeoutHeader(r *http.Request) (context.Context, context.CancelFunc, error) {
	text := r.Header.Get(timeoutHeader)
	if text == "" {
		return r.Context(), func() {}, nil
	}
	n, err := strconv.ParseInt(text[:len(text)-1], 10, 64)
	unit := timeoutUnits[text[len(text)-1]]
	if err != nil || n < 0 || unit == 0 {
		return nil, nil, core.Invalid(timeoutHeader, "invalid timeout %q; want a number and a unit, such as 500m (milliseconds) or 2S", clip(text))
	}
	if n == 0 {
		return r.Context(), func() {}, nil // a59a86e took this as no timeout
	}
	ctx, cancel := context.WithTimeout(r.Context(), time.Duration(min(n, math.MaxInt64/int64(unit)))*unit)
	return ctx, cancel, nil
}
