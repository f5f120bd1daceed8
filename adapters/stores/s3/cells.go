package s3

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// The storage may refuse a write whose condition holds while another write is in progress. maxRefusals bounds the
// attempts of one change.
const maxRefusals = 4

var refusalPauses = backoff.Policy{First: 50 * time.Millisecond, Max: time.Second}

// Look is part of stores.Cells. Object storage shows what it has made durable, and nothing older.
func (b *bucket) Look(ctx context.Context, r store.Range) (found store.Sight, err error) {
	end, bounded := ctx.Deadline()
	half := time.Now().Add(time.Until(end) / 2)
	late := func() bool { return bounded && time.Now().After(half) }
	x, err := b.current(ctx)
	for err == nil {
		found = store.Sight{Server: x.Server, Version: x.Version, Head: x.Head}
		found.Cells, err = x.gather(r, late, func(object string) (*logpb.StoredCells, error) {
			return b.batch(ctx, object)
		})
		if !errors.Is(err, errDropped) {
			return found, err
		}
		x, err = b.current(ctx)
	}
	return found, err
}

// current returns the latest index, and creates the first one if there is none.
func (b *bucket) current(ctx context.Context) (*index, error) {
	x, err := b.readIndex(ctx)
	if !errors.Is(err, errNone) {
		return x, err
	}
	if err := b.create(ctx); err != nil {
		return nil, err
	}
	if x, err = b.readIndex(ctx); errors.Is(err, errNone) {
		return nil, fmt.Errorf("the object %s cannot be read after it was written: the storage must provide read-after-write consistency", b.object("index"))
	}
	return x, err
}

func (b *bucket) readIndex(ctx context.Context) (*index, error) {
	known := b.latest.Load()
	found, err := hedged(ctx, &b.reads, func(ctx context.Context, _ bool) (stored, error) {
		return b.get(ctx, b.object("index"), known.tag)
	})
	x := &index{&logpb.StoredIndex{}, found.tag}
	switch {
	case errors.Is(err, errSame):
		return known, nil
	case err != nil:
		return nil, err
	case proto.Unmarshal(found.content, x.StoredIndex) != nil || x.Server == "":
		return nil, store.Unfitf("the object %s is not a log index: choose another prefix, and restore a backup there (leaderd restore)", b.object("index"))
	}
	b.latest.Store(x)
	return x, nil
}

// create writes the first index, unless somebody else does.
func (b *bucket) create(ctx context.Context) error {
	for o := range b.batches(ctx) {
		return cmp.Or(b.explained(o.Err), store.Unfitf("the object %s is missing, but other objects of the log exist: choose another prefix, and restore a backup there (leaderd restore)", b.object("index")))
	}
	_, err := b.write(ctx, b.object("index"), &logpb.StoredIndex{Server: rand.Text()}, noTag)
	if errors.Is(err, errOther) {
		return nil
	}
	return err
}

var errDropped = errors.New("the object was dropped after the index was read")

// batch reads an object that an index names. One that is lost or cannot be decoded has no cells, so the loss looks as
// it does in any other store.
func (b *bucket) batch(ctx context.Context, object string) (*logpb.StoredCells, error) {
	if _, lost := b.lost.Load(object); lost {
		return &logpb.StoredCells{}, nil
	}
	found, err := b.get(ctx, object, "")
	if errors.Is(err, errNone) {
		// An object is removed only after an index has stopped naming it, and is never named again.
		x, err := b.current(ctx)
		if err != nil {
			return nil, err
		}
		if !x.names(object) {
			return nil, errDropped
		}
	} else if err != nil {
		return nil, err
	} else if cells := (&logpb.StoredCells{}); proto.Unmarshal(found.content, cells) == nil {
		return cells, nil
	}
	b.lost.Store(object, struct{}{})
	return &logpb.StoredCells{}, nil
}

// Change is part of stores.Cells. It begins with the index that was seen last: if that is an old one,
// the condition of the write tells.
func (b *bucket) Change(ctx context.Context, c *store.Change) (version uint64, err error) {
	large, err := b.writeLarge(ctx, c.Write)
	if err != nil {
		return 0, err
	}
	if err := b.turn.Acquire(ctx, 1); err != nil { // changes of one process need not compete
		return 0, err
	}
	defer b.turn.Release(1)
	refusals := 0 // of writes whose condition held
	for x, fresh := b.latest.Load(), false; ; fresh = true {
		next, ok := x.next(c, large)
		if ok {
			if err := b.replace(ctx, x, next); !errors.Is(err, errOther) {
				return next.Writes, err
			}
		} else if fresh {
			b.remove(unnamed(x.StoredIndex, slices.Collect(maps.Values(large))))
			return 0, nil
		}
		tried := x.tag
		if x, err = b.current(ctx); err != nil {
			return 0, err
		}
		if ok && x.tag == tried {
			if refusals++; refusals == maxRefusals || !backoff.Sleep(ctx, backoff.Jitter(refusalPauses.Delay(refusals))) {
				return 0, errors.New("the storage refuses a conditional write although the ETag matches: check the storage, and any proxy in front of it")
			}
		}
	}
}

// writeLarge writes each cell that would fill an index to an object of its own, before others have
// to wait, and once, however often the index is written. It returns them by their cells' names.
func (b *bucket) writeLarge(ctx context.Context, cells []store.Cell) (objects map[string]string, err error) {
	objects = map[string]string{}
	for _, c := range cells {
		if len(c.Value) <= indexBytes {
			continue
		}
		object := b.batchName()
		if _, err := b.write(ctx, object, &logpb.StoredCells{Cells: []*logpb.StoredCell{{Name: c.Name, Value: c.Value}}}, anyTag); err != nil {
			return nil, err
		}
		objects[c.Name] = object
	}
	return objects, nil
}

// write is putHedged for a message.
func (b *bucket) write(ctx context.Context, object string, m proto.Message, replaces string) (tag string, err error) {
	content, err := proto.Marshal(m)
	if err != nil {
		return "", err
	}
	return b.putHedged(ctx, object, content, replaces)
}

// replace writes an index in the place of x, after the batches that it names.
func (b *bucket) replace(ctx context.Context, x *index, next *logpb.StoredIndex) error {
	var written []string
	for object, cells := range spill(next, b.batchName) {
		if _, err := b.write(ctx, object, cells, anyTag); err != nil {
			return err
		}
		written = append(written, object)
	}
	tag, err := b.write(ctx, b.object("index"), next, x.tag)
	switch {
	case errors.Is(err, errOther) && len(written) > 0:
		// It may be ours that is there: something between us and the storage repeats writes.
		if now, failed := b.current(ctx); failed == nil {
			b.remove(unnamed(now.StoredIndex, written))
		}
	case err == nil:
		b.latest.CompareAndSwap(x, &index{next, tag})
		var before []string
		for _, batch := range x.Batches {
			before = append(before, batch.Object)
		}
		b.remove(unnamed(next, before))
	}
	return err
}
