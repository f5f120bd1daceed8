package service

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

const (
	// A page has at most maxPage items and about pageBytes, encoded.
	maxPage   = 1000
	pageBytes = 2 << 20
	// maxPart is how many items of a complete list are read before its size is checked, if the size of the response is limited.
	maxPart = 4096
	// grpcMessageBytes is the largest message that gRPC clients accept by default.
	grpcMessageBytes = 4 << 20
)

// overGRPC reports whether a call arrived over gRPC.
func overGRPC(ctx context.Context) bool {
	_, is := grpc.Method(ctx)
	return is
}

// maxResponse returns the size of the largest response that the caller is known to accept.
func maxResponse(ctx context.Context) int {
	if overGRPC(ctx) {
		return grpcMessageBytes
	}
	return math.MaxInt
}

// listRequest is a request for a list.
type listRequest interface {
	GetAfter() string
	GetPageSize() uint32
}

// part selects the items of a list that one call of a readPart returns.
type part struct {
	after string // the id that precedes the first item; empty at the start of the list
	size  int    // the maximum number of items
	first bool   // the part starts the response
	paged bool   // the part is the whole response
}

// readPart reads a part of a list. next is the id of its last item, or nil if no more items follow.
type readPart[M any] func(part) (items []M, next *string, err error)

// list returns the items for a list response: one page if r asks for paging, and otherwise all of them.
// If all items would be too large for the caller, it returns the first page. answer is the response
// without its items.
func list[M proto.Message](ctx context.Context, r listRequest, answer proto.Message, id func(M) string, read readPart[M]) ([]M, *string, error) {
	if r.GetAfter() == "" && r.GetPageSize() == 0 {
		if all, fits, err := readAll(ctx, answer, maxResponse(ctx), read); fits || err != nil {
			return all, nil, err
		}
	}
	page, next, err := read(part{after: r.GetAfter(), size: int(min(cmp.Or(r.GetPageSize(), maxPage), maxPage)), first: true, paged: true})
	size := 0
	for i, m := range page {
		if size += proto.Size(m); size > pageBytes && i > 0 {
			return page[:i], new(id(page[i-1])), err
		}
	}
	return page, next, err
}

// readAll reads a complete list. It stops, and fits is false, if the response would exceed maxBytes.
func readAll[M proto.Message](ctx context.Context, answer proto.Message, maxBytes int, read readPart[M]) (all []M, fits bool, err error) {
	size, limited, p := 0, maxBytes < math.MaxInt, part{size: core.MaxScopes, first: true}
	if limited {
		p.size = maxPart
	}
	for ; ; p.first = false {
		items, next, err := read(p)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, false, err
		}
		for i := 0; limited && i < len(items); i++ {
			size += 1 + protowire.SizeBytes(proto.Size(items[i])) // with its tag and length
		}
		if size+proto.Size(answer) > maxBytes {
			return nil, false, nil
		}
		if all = append(all, items...); next == nil {
			return all, true, nil
		}
		p.after = *next
	}
}

// pageOf returns the first size ids. next is the last of them, or nil if no more ids follow.
func pageOf[ID any](ids []ID, size int) (page []ID, next *string) {
	if len(ids) <= size {
		return ids, nil
	}
	return ids[:size], new(fmt.Sprint(ids[size-1]))
}

// sorted sorts a listing with the help of the previous one, so that a page costs little more in a long list than in a short one.
func sorted[L any, P interface {
	*L
	Sort(earlier *L)
}](listing P, previous *atomic.Pointer[L]) P {
	listing.Sort(previous.Load())
	previous.Store(listing)
	return listing
}
