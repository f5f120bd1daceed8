//go:build setup

package s3

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/logtest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func TestConformance(t *testing.T) { logtest.Store(t, factory()) }

// TestReplicas runs replicas over the store.
func TestReplicas(t *testing.T) { logtest.Replicas(t, factory()) }

func factory() logtest.Factory {
	return logtest.Factory{
		Server:           storeserver.Options{Kind: storeserver.S3},
		SameAfterRestart: true,
		Open: func(ctx context.Context, at logtest.Site) (logtest.LogStore, error) {
			return Open(ctx, siteOptions(at))
		},
		Damages: []logtest.Damage{
			damage("entry missing", "does not hold entry 3", func(x *logpb.StoredIndex) { drop(x, "e/00000000/0000000000000003", "e/00000000/0000000000000004") }),
			damage("object missing", "lacks entry", func(x *logpb.StoredIndex) {
				x.Cells, x.Batches = nil, []*logpb.StoredBatch{{Object: "gone", From: "e/", To: "e0"}}
			}),
			damage("no head", "its head is missing", func(x *logpb.StoredIndex) { x.Head = nil }),
			damage("another head", "cannot be read", func(x *logpb.StoredIndex) { x.Head = []byte{0xff} }),
			damage("another index", "not a log index", func(x *logpb.StoredIndex) { x.Reset() }),
		},
		Fill: func(_ context.Context, s *storeserver.Server) (func(context.Context) error, error) {
			return func(context.Context) error { return s.LimitFiles(0) }, s.LimitFiles(1)
		},
	}
}

func siteOptions(at logtest.Site) Options {
	return Options{
		Endpoint: "http://" + at.Address, Bucket: storeserver.Bucket, Prefix: "/" + at.Place + "/", ClusterID: at.ClusterID,
		AccessKey: storeserver.AccessKey, SecretKey: storeserver.SecretKey,
	}
}

// damage changes what the index says.
func damage(name, want string, do func(*logpb.StoredIndex)) logtest.Damage {
	return logtest.Damage{Name: name, Want: want, Do: func(ctx context.Context, at logtest.Site) error {
		b, err := connect(siteOptions(at), 1)
		if err != nil {
			return err
		}
		for {
			x, err := b.current(ctx)
			if err != nil {
				return err
			}
			changed := proto.CloneOf(x.StoredIndex)
			do(changed)
			content, err := proto.Marshal(changed)
			if err != nil {
				return err
			}
			if _, err = b.put(ctx, b.object("index"), content, x.tag); !errors.Is(err, errOther) { // replicas may be writing
				return errors.Join(err, b.Close())
			}
		}
	}}
}
