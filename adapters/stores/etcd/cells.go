package etcd

import (
	"context"
	"errors"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"

	"github.com/omnirelay/leadership/core/store"
)

const (
	// A page begins with firstPage cells, which fit into maxAnswer at any size, and grows with
	// small ones. etcd limits a range by count, not by bytes.
	firstPage = 16
	maxPage   = 512
	pageBytes = 1 << 20 // what a page should hold
)

// Below the prefix lie the head and the cells.
func (s *server) headKey() string            { return s.options.Prefix + "head" }
func (s *server) cellKey(name string) string { return s.options.Prefix + "cell/" + name }
func (s *server) cellName(key []byte) string { return string(key[len(s.cellKey("")):]) }

// Look is part of stores.Cells. Its reads are linearizable, so that they prove as much as a write.
// Pages after the first are read as of its revision.
func (s *server) Look(ctx context.Context, r store.Range) (found store.Sight, err error) {
	limit, size, next := firstPage, 0, r.From
	var options []clientv3.OpOption
	for {
		ops := []clientv3.Op{clientv3.OpGet(s.headKey(), options...)}
		if next < r.To {
			ops = append(ops, clientv3.OpGet(s.cellKey(next), append(options, clientv3.WithRange(s.cellKey(r.To)), clientv3.WithLimit(int64(min(limit, r.Most-len(found.Cells)))))...))
		}
		got, err := s.look(ctx, ops...)
		if limit > firstPage && codeOf(err) == codes.ResourceExhausted {
			limit = firstPage // large ones follow the small ones
			continue
		}
		if err != nil {
			return found, s.explain(err)
		}
		if options == nil {
			options = []clientv3.OpOption{clientv3.WithRev(got.Header.Revision)}
			found.Server = identityOf(got.Header)
			if kvs := got.Responses[0].GetResponseRange().Kvs; len(kvs) > 0 {
				found.Version, found.Head = uint64(kvs[0].ModRevision), kvs[0].Value //nolint:gosec // not negative
			}
		}
		if len(ops) == 1 {
			return found, nil
		}
		page := got.Responses[1].GetResponseRange()
		for _, kv := range page.Kvs {
			if size += len(kv.Value); size > r.Bytes && len(found.Cells) > 0 {
				return found, nil
			}
			found.Cells = append(found.Cells, store.Cell{Name: s.cellName(kv.Key), Value: kv.Value})
			next = s.cellName(kv.Key) + "\x00"
		}
		if !page.More || len(found.Cells) >= r.Most {
			return found, nil
		}
		limit = max(1, min(maxPage, pageBytes/(size/len(found.Cells)+1)))
	}
}

// Change is part of stores.Cells. The head has its version from etcd: the revision that wrote it.
// The request only reaches the server that the caller knows, or none.
func (s *server) Change(ctx context.Context, c *store.Change) (version uint64, err error) {
	var then []clientv3.Op
	leases := s.grant(ctx, c.Countdowns)
	for _, w := range c.Write {
		then = append(then, clientv3.OpPut(s.cellKey(w.Name), string(w.Value), clientv3.WithLease(leases[c.Countdowns[w.Name]])))
	}
	for _, d := range c.Drop {
		then = append(then, clientv3.OpDelete(s.cellKey(d[0]), clientv3.WithRange(s.cellKey(d[1]))))
	}
	if c.Notify {
		then = append(then, clientv3.OpPut(s.cellKey(noticeCell), s.name))
	}
	var when []clientv3.Cmp
	if c.Head != nil {
		when = []clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(s.headKey()), "=", int64(c.Version))} //nolint:gosec // it came from there
		then = append(then, clientv3.OpPut(s.headKey(), string(c.Head)))
	}
	if len(c.Replaces) > 0 {
		when = append(when, clientv3.Compare(clientv3.Value(s.headKey()), "=", string(c.Replaces)))
	}
	t := txn{writes: true, server: c.Server, when: when, then: then}
	got, err := s.transact(ctx, t)
	for is(err, errStranger) { // connected anew: ask who answers
		if now, err := s.Look(ctx, store.Range{}); err != nil || now.Server != c.Server {
			return 0, err
		}
		got, err = s.transact(ctx, t)
	}
	switch {
	case err != nil:
		return 0, s.explain(err)
	case !got.Succeeded:
		return 0, nil
	case identityOf(got.Header) != c.Server:
		return 0, errors.New("the write was accepted by a different server than the expected one")
	}
	s.revokeReplaced(c, leases)
	return uint64(got.Header.Revision), nil //nolint:gosec // not negative
}
