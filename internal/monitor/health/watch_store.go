package health

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// inspectionFailures is after how many failed calls in a row the inspection logs that it does not advance.
const inspectionFailures = 6

// Inspection configures [Watch.InspectStore].
type Inspection struct {
	Store interface {
		Do(ctx context.Context, c *store.Call) *store.Reply
	}
	Logger *slog.Logger
	// IsRegistrar and Repair are nil in direct mode, which only reports. Repair must not block.
	IsRegistrar func() bool
	Repair      func(store.Damage)
}

// storedData is what is known about the registry's data in an external store.
type storedData struct {
	direct     bool
	damage     string    // the latest that was found
	damaged    bool      // it is still there
	replacedAt time.Time // when it ended

	uncompacted bool

	expiryRule string
	expiresAt  time.Time // zero: the store has announced no deletion
}

// InspectStore checks that a new node or copy could read the registry from the store, until ctx ends. [store.Inspector]
// bounds the cost. Only the registrar inspects a cluster's store, but a node that has found damage follows it to its end.
func (w *Watch) InspectStore(ctx context.Context, o Inspection) {
	var inspector store.Inspector
	for pause, failures := store.InspectPause, 0; backoff.Sleep(ctx, pause); {
		had := inspector.Damage()
		if o.IsRegistrar != nil && !o.IsRegistrar() && had.Cause == "" {
			pause, failures = store.InspectPause, 0
			continue
		}
		reply := o.Store.Do(ctx, inspector.Next())
		if reply.Status == store.OK {
			failures = 0
		} else if failures++; failures == inspectionFailures && ctx.Err() == nil {
			o.Logger.Warn("cannot check the registry's data in the store; retrying", "error", reply.Text)
		}
		pause = inspector.Take(reply)
		damage := inspector.Damage()
		switch {
		case had.Cause == "" && damage.Cause != "":
			o.Logger.Error("the store has lost or damaged a part of the registry; no process can start from it, and backups fail", "damage", damage.Cause)
		case had.Cause != "" && damage.Cause == "":
			o.Logger.Warn("the registry in the store is complete again; find out why the store lost data", "damage", had.Cause)
		}
		w.inspected(damage.Cause, o.Repair == nil)
		if damage.Cause != "" && o.Repair != nil {
			o.Repair(damage)
		}
	}
}

func (w *Watch) inspected(damage string, direct bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := &w.machine.stored
	if damage != "" {
		s.damage = damage
	} else if s.damaged {
		s.replacedAt = time.Now()
	}
	s.damaged, s.direct = damage != "", direct
}

// StoreExpires notes when a rule of the store will first delete data of the registry. The zero time means never.
func (w *Watch) StoreExpires(rule string, at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.stored.expiryRule, w.machine.stored.expiresAt = rule, at
}

// StoreUncompacted notes whether the store is filling up with old revisions.
func (w *Watch) StoreUncompacted(is bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.machine.stored.uncompacted = is
}

// UncompactedStore finds that the store is filling up with old revisions. Only etcd can be such a store.
func UncompactedStore() *controlpb.Finding {
	return DiskFull.finding("etcd", "etcd is not compacting its old revisions, so renewals will fill its quota, and it will then refuse the writes of all its users",
		"start etcd with --auto-compaction-retention=1h; this trouble ends with the next compaction, or at once with `etcdctl compact REVISION`; see "+Runbook+"#"+string(DiskFull))
}

func (s *storedData) findings() (found []*controlpb.Finding) {
	what := "the store has lost or damaged a part of the registry (" + s.damage + ")"
	switch {
	case s.damaged && s.direct:
		found = append(found, StoreDamaged.finding("", what+", so no new copy can start",
			"keep the running copies running; restore the store from its own backup, or move all copies to an empty schema or prefix"))
	case s.damaged:
		found = append(found, StoreDamaged.finding("", what+", so no node can start, and backups fail",
			"do not restart any node; the registrar writes the registry again within a minute, unless the store refuses that"))
	case time.Since(s.replacedAt) < StoreDamaged.Lingers():
		f := StoreDamaged.finding("", "the store had lost or damaged a part of the registry ("+s.damage+"); the registry is complete again, but old audit records may be missing",
			"find out what deletes or changes the store's data, such as a lifecycle rule or a cleanup job, and take a backup")
		f.Severity = string(Warning)
		found = append(found, f)
	}
	if s.uncompacted {
		found = append(found, UncompactedStore())
	}
	if !s.expiresAt.IsZero() {
		found = append(found, StoreExpires.finding("",
			fmt.Sprintf("the bucket's lifecycle rule %q will delete objects of the registry, some of them on %s", s.expiryRule, s.expiresAt.UTC().Format(time.DateOnly)),
			"remove the rule, or exclude registry.s3.prefix from it; a rule that expires only noncurrent versions is safe"))
	}
	return found
}
