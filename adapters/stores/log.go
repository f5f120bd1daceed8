package stores

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

const (
	defaultTimeout = 10 * time.Second // of Open, and of a call that names none
	pieceBytes     = 1 << 20          // of a snapshot in one cell
	trimPiece      = 1_000            // entries dropped by one change
	keepRecords    = 100_000          // audit records in the store
	maxCells       = 16_384           // looked at together
	turnWithin     = 3 * time.Second  // one change of the head: others wait for it
)

// Log is the log of one cluster on a server of cells. It makes the calls of core/store.
type Log struct {
	cells   Cells
	cluster string
	writes  int           // cells that one change may write
	epoch   atomic.Uint64 // of the log that was read last
	// turn is held while the head is changed: changes of one process need not compete. seen is the
	// head after the latest one, so that the next need not look first.
	turn *semaphore.Weighted
	seen Sight

	// What was downloaded of a snapshot: a call may be too short for all of it.
	partial    sync.Mutex
	downloaded download
}

// download is the beginning of a snapshot.
type download struct {
	name string
	next uint32 // piece
	data []byte
}

// Open returns the log of a cluster, if the server passes the driver's checks and what lies there is
// that log or nothing. writes is how many cells one change may write. After an error c is closed; it
// is *Unfit if trying again cannot help.
func Open(ctx context.Context, c Cells, cluster string, writes int, checks ...func(context.Context) error) (*Log, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	l := &Log{cells: c, cluster: cluster, writes: writes, turn: semaphore.NewWeighted(1)}
	for _, check := range append(checks, l.checkHead) {
		err := check(ctx)
		if errors.As(err, new(denied)) {
			err = Unfitf("%v", err)
		}
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	return l, nil
}

func (l *Log) checkHead(ctx context.Context) error {
	sight, h, err := l.look(ctx, Range{From: entriesBegin, To: entriesEnd, Most: 1, Prove: true})
	if err == nil && h.Lead == nil && len(sight.Cells) > 0 {
		return Unfitf("there are entries of a log, and its head is missing: restore a backup, or choose another place")
	}
	return err
}

// Close ends all calls.
func (l *Log) Close() error { return l.cells.Close() }

// Do makes one call. It never returns nil, and returns by c.Timeout or the end of ctx.
func (l *Log) Do(ctx context.Context, c *store.Call) *store.Reply {
	timeout := c.Timeout
	if timeout <= 0 {
		timeout = defaultTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var r *store.Reply
	var err error
	switch {
	case c.Fetch != nil:
		r, err = l.fetch(ctx, c.Fetch)
	case c.Trail != nil:
		r, err = l.trail(ctx, c.Trail)
	case c.Publish != nil:
		r, err = l.publish(ctx, *c.Publish)
	case c.Confirm != nil && !c.Confirm.Beat:
		r, err = l.confirm(ctx)
	default:
		r, err = l.change(ctx, c)
	}
	if err != nil {
		r = &store.Reply{Status: store.Failed, Text: err.Error()}
		if IsUnfit(err) {
			r.Status = store.Unfit
		}
	}
	r.ID = c.ID
	return r
}

// look reads the head and a range.
func (l *Log) look(ctx context.Context, r Range) (Sight, *store.Head, error) {
	s, err := l.cells.Look(ctx, r)
	if err != nil {
		return s, nil, err
	}
	h, err := decodeHead(s.Head)
	switch {
	case err != nil:
		return s, nil, Unfitf("the head of the log cannot be read (%v): restore a backup, or choose another place", err)
	case h.Lead.GetSchema() > store.Schema:
		return s, nil, Unfitf("the log has layout %d, newer than %d: use a newer leaderd", h.Lead.GetSchema(), store.Schema)
	case h.Lead != nil && h.Lead.ClusterId != l.cluster:
		return s, nil, Unfitf("this is the log of cluster %q, not of %q: choose another place, or the right clusterId", h.Lead.ClusterId, l.cluster)
	}
	return s, h, nil
}

func decodeHead(data []byte) (*store.Head, error) {
	if len(data) == 0 {
		return store.NewHead(), nil
	}
	h := &store.Head{}
	return h, proto.Unmarshal(data, h)
}

func reply(s Sight, h *store.Head) *store.Reply {
	return &store.Reply{Status: store.OK, Identity: s.Server, Lead: h.Lead, Published: h.Published}
}

func (l *Log) confirm(ctx context.Context) (*store.Reply, error) {
	s, h, err := l.look(ctx, Range{Prove: true})
	if err != nil {
		return nil, err
	}
	return reply(s, h), nil
}

// publish adds audit records in pieces that one change may write.
func (l *Log) publish(ctx context.Context, p store.Publish) (r *store.Reply, err error) {
	for rest := p.Records; ; p.After = r.Published {
		p.Records, rest = rest[:min(len(rest), l.writes)], rest[min(len(rest), l.writes):]
		if r, err = l.change(ctx, &store.Call{Publish: &p}); err != nil || r.Status != store.OK || len(rest) == 0 {
			return r, err
		}
	}
}

// change applies a call to the head, and writes that if the head is still the same.
func (l *Log) change(ctx context.Context, c *store.Call) (*store.Reply, error) {
	if err := l.own(c); err != nil {
		return nil, err
	}
	up, err := l.upload(ctx, store.SnapshotOf(c))
	if err != nil {
		return nil, err
	}
	var r *store.Reply
	var trim [][2]string
	err = l.inTurn(ctx, func(ctx context.Context) (done bool, err error) {
		r, trim, err = l.attempt(ctx, c, up)
		return r != nil, err
	})
	if err != nil {
		return nil, err
	}
	for _, names := range trim {
		if version, err := l.cells.Change(ctx, &Change{Server: r.Identity, Drop: [][2]string{names}}); err != nil || version == 0 {
			break // the next checkpoint drops the rest
		}
	}
	return r, err
}

// inTurn makes attempts to change the head until one has found it as it was.
func (l *Log) inTurn(ctx context.Context, attempt func(context.Context) (done bool, err error)) error {
	if err := l.turn.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("an earlier change is still under way: %w", err)
	}
	defer l.turn.Release(1)
	ctx, cancel := context.WithTimeout(ctx, turnWithin)
	defer cancel()
	for {
		if done, err := attempt(ctx); done || err != nil {
			return err
		}
	}
}

// attempt changes the head that was seen last, or the one of now. Only the latter can tell that a
// call must be refused, or has taken effect already. There is no reply if the head was another.
func (l *Log) attempt(ctx context.Context, c *store.Call, up upload) (r *store.Reply, trim [][2]string, err error) {
	sight, remembered := l.seen, l.seen.Server != ""
	var h *store.Head
	if remembered {
		h, err = decodeHead(sight.Head)
	} else {
		sight, h, err = l.look(ctx, Range{Prove: true})
	}
	if err != nil {
		return nil, nil, err
	}
	if up.at != nil && !remembered && (h.Uploads != up.number || sight.Server != up.server) {
		return nil, nil, errors.New("another snapshot was begun, or another server answers: write it again")
	}
	l.seen = sight
	first := h.First
	effect, refused := store.Apply(h, sight.Server, c, up.at)
	switch {
	case remembered && (refused != "" || effect.None || up.at != nil):
		l.seen = Sight{}
		return nil, nil, nil
	case refused != "":
		r := reply(sight, h)
		r.Status, r.Text = store.Refused, refused
		return r, nil, nil
	case effect.None:
		return reply(sight, h), nil, nil
	}
	change, err := compose(sight, h, c, effect)
	if err != nil {
		return nil, nil, err
	}
	l.seen = Sight{} // until it is known what became of the change
	version, err := l.cells.Change(ctx, change)
	if err != nil || version == 0 {
		return nil, nil, err
	}
	l.seen = Sight{Server: sight.Server, Version: version, Head: change.Head}
	switch {
	case c.Checkpoint != nil:
		trim = trimmed(h, first)
	case c.Replace != nil:
		trim = trimmed(h, h.First) // the old entries have names of their own
	}
	return reply(sight, h), trim, nil
}

// own refuses what this log would not read again.
func (l *Log) own(c *store.Call) error {
	var lead *store.Lead
	switch {
	case c.Append != nil:
		lead = c.Append.Lead
		if n := uint64(len(c.Append.Entries)); n == 0 || lead.Last != c.Append.Guard.Last+n {
			return fmt.Errorf("malformed append: %d entries behind %d, but the lead record ends at %d", n, c.Append.Guard.Last, lead.Last)
		}
	case c.Replace != nil:
		lead = c.Replace.Lead
	default:
		return nil
	}
	if lead.ClusterId != l.cluster || lead.Schema > store.Schema {
		return Unfitf("the lead record to be written is of cluster %q and layout %d; this store is opened for %q and writes up to %d", lead.ClusterId, lead.Schema, l.cluster, store.Schema)
	}
	return nil
}

// compose returns the change that makes the head and its effect durable.
func compose(s Sight, h *store.Head, c *store.Call, e store.Effect) (*Change, error) {
	change := &Change{Server: s.Server, Version: s.Version}
	var err error
	if change.Head, err = proto.Marshal(h); err != nil {
		return nil, err
	}
	add := func(name string, m proto.Message) {
		value, failed := proto.Marshal(m)
		err = errors.Join(err, failed)
		change.Write = append(change.Write, Cell{name, value})
	}
	for _, entry := range e.Entries {
		add(entryName(h.Epoch, entry.Index), entry)
	}
	for _, record := range e.Records {
		add(recordName(record.Seq), record)
	}
	if n := uint64(len(e.Records)); n > 0 {
		change.Trail = &Trail{After: c.Publish.After, Records: e.Records}
		if h.Published > keepRecords {
			change.Drop = append(change.Drop, [2]string{recordName(0), recordName(h.Published - keepRecords + 1)})
		}
	}
	if c.Checkpoint != nil || c.Replace != nil {
		change.Drop = append(change.Drop, otherSnapshots(h.Snapshot.GetName())...)
	}
	if c.Replace != nil {
		change.Drop = append(change.Drop, [2]string{recordName(h.Published + 1), recordsEnd})
		change.Trail = &Trail{After: h.Published}
	}
	return change, err
}

// trimmed lists the entries that are not kept any more, in pieces that hold up nobody. Their names
// have the epoch, so that dropping them late never concerns a log that replaced this one.
func trimmed(h *store.Head, from uint64) [][2]string {
	pieces := [][2]string{{entriesBegin, entryName(h.Epoch, min(from, h.First))}}
	for ; from < h.First; from += trimPiece {
		pieces = append(pieces, [2]string{entryName(h.Epoch, from), entryName(h.Epoch, min(from+trimPiece, h.First))})
	}
	return pieces
}

// upload is the data of a snapshot that was written, and does not count until the head names it.
type upload struct {
	at     *logpb.StoredSnapshotPlace // nil: the call has no snapshot
	server string
	number uint64
}

func (l *Log) upload(ctx context.Context, s *store.Snapshot) (up upload, err error) {
	if s == nil {
		return up, nil
	}
	// What was left of others goes first, so that attempts that fail fill no server.
	err = l.inTurn(ctx, func(ctx context.Context) (done bool, err error) {
		sight, h, err := l.look(ctx, Range{Prove: true})
		if err != nil {
			return false, err
		}
		h.Uploads++
		up.server, up.number = sight.Server, h.Uploads
		head, err := proto.Marshal(h)
		if err != nil {
			return false, err
		}
		version, err := l.cells.Change(ctx, &Change{Server: sight.Server, Version: sight.Version, Head: head, Drop: otherSnapshots(h.Snapshot.GetName())})
		return version > 0, err
	})
	if err != nil {
		return up, err
	}
	up.at = &logpb.StoredSnapshotPlace{Index: s.Index, Term: s.Term, Chain: s.Chain, Name: snapshotName(s)}
	for data := s.Data; len(data) > 0; up.at.Pieces++ {
		n := min(len(data), pieceBytes)
		version, err := l.cells.Change(ctx, &Change{Server: up.server, Write: []Cell{{pieceName(up.at.Name, up.at.Pieces), data[:n]}}})
		if err == nil && version == 0 {
			err = errors.New("another server answers: write the snapshot again")
		}
		if err != nil {
			return up, err
		}
		data = data[n:]
	}
	return up, nil
}

// snapshotName depends on the data, so that two writers never mix theirs.
func snapshotName(s *store.Snapshot) string {
	sum := sha256.Sum256(s.Data)
	return fmt.Sprintf("%016x-%x", s.Index, sum[:8])
}

// download reads the data of a snapshot, from where an earlier call ended; nil: pieces are missing.
func (l *Log) download(ctx context.Context, at *logpb.StoredSnapshotPlace) (*store.Snapshot, error) {
	l.partial.Lock()
	defer l.partial.Unlock()
	d := l.downloaded
	if d.name != at.Name {
		d = download{name: at.Name}
	}
	l.downloaded = download{} // unless a look fails
	for d.next < at.Pieces {
		sight, err := l.cells.Look(ctx, Range{From: pieceName(at.Name, d.next), To: pieceName(at.Name, at.Pieces), Bytes: core.MaxFetchBytes, Most: maxCells})
		if err != nil {
			l.downloaded = d
			return nil, err
		}
		if len(sight.Cells) == 0 {
			return nil, nil
		}
		for _, c := range sight.Cells {
			if c.Name != pieceName(at.Name, d.next) {
				return nil, nil
			}
			d.data, d.next = append(d.data, c.Value...), d.next+1
		}
	}
	s := &store.Snapshot{Index: at.Index, Term: at.Term, Chain: at.Chain, Data: d.data}
	if snapshotName(s) != at.Name {
		return nil, Unfitf("the data of the snapshot %s is not what was written: restore a backup", at.Name)
	}
	return s, nil
}

// fetch reads the end of the log.
func (l *Log) fetch(ctx context.Context, f *store.Fetch) (*store.Reply, error) {
	missing := "" // a snapshot of which pieces were missing
	for after := f.After; ; {
		epoch := l.epoch.Load()
		from := entryName(epoch, min(after, 1<<62)+1)
		sight, h, err := l.look(ctx, Range{From: from, To: entryName(epoch, 1<<63), Bytes: f.MaxBytes, Most: maxCells})
		if err != nil {
			return nil, err
		}
		if h.Epoch != epoch { // the log was replaced, some time
			l.epoch.Store(h.Epoch)
			continue
		}
		r := reply(sight, h)
		r.First, r.Attested = h.First, store.AttestedOf(h, sight.Server)
		if s := h.Snapshot; s != nil && f.After+1 < h.First {
			if after != s.Index { // what follows the snapshot is wanted
				after = s.Index
				continue
			}
			if r.Snapshot, err = l.download(ctx, s); err != nil {
				return nil, err
			}
			if r.Snapshot == nil && missing == s.Name {
				return nil, Unfitf("pieces of the snapshot %s are missing: restore a backup", s.Name)
			}
			if r.Snapshot == nil { // it may have been replaced
				missing, after = s.Name, f.After
				continue
			}
		}
		return r, takeEntries(r, sight.Cells, epoch, after)
	}
}

func takeEntries(r *store.Reply, cells []Cell, epoch, after uint64) error {
	for _, c := range cells {
		e := &store.Entry{}
		if err := proto.Unmarshal(c.Value, e); err != nil || entryName(epoch, e.Index) != c.Name || e.Index != after+1 {
			return Unfitf("the cell %s does not hold entry %d: restore a backup", c.Name, after+1)
		}
		after = e.Index
		r.Entries = append(r.Entries, e)
	}
	if len(r.Entries) == 0 && after < r.Lead.GetLast() {
		return Unfitf("the log lacks entry %d, and should end at %d: restore a backup", after+1, r.Lead.GetLast())
	}
	return nil
}

// trail reads audit records.
func (l *Log) trail(ctx context.Context, t *store.Trail) (*store.Reply, error) {
	var records []*core.Record
	for after := min(t.After, 1<<62); ; {
		sight, h, err := l.look(ctx, Range{From: recordName(after + 1), To: recordsEnd, Bytes: core.MaxFetchBytes, Most: min(max(t.Limit-len(records), 0), maxCells)})
		if err != nil {
			return nil, err
		}
		for _, c := range sight.Cells {
			r := &core.Record{}
			if err := proto.Unmarshal(c.Value, r); err != nil || recordName(r.Seq) != c.Name {
				return nil, Unfitf("the cell %s does not hold that audit record: restore a backup", c.Name)
			}
			after = r.Seq
			records = append(records, r)
		}
		if len(sight.Cells) == 0 || len(records) >= t.Limit {
			r := reply(sight, h)
			r.Records = records
			return r, nil
		}
	}
}

// Names of cells: their order is that of numbers.
const (
	recordsEnd   = "a0"
	entriesBegin = "e/"
	entriesEnd   = "e0"
)

func recordName(seq uint64) string { return fmt.Sprintf("a/%016x", seq) }

func entryName(epoch, index uint64) string { return fmt.Sprintf("e/%08x/%016x", epoch, index) }

func pieceName(snapshot string, i uint32) string { return fmt.Sprintf("s/%s/%06d", snapshot, i) }

// otherSnapshots are the cells of all snapshots but one.
func otherSnapshots(name string) [][2]string {
	if name == "" {
		return [][2]string{{"s/", "s0"}}
	}
	return [][2]string{{"s/", "s/" + name}, {"s/" + name + "0", "s0"}}
}
