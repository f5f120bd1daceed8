package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// auditBatch is how many records one request asks for at most.
const auditBatch = 1000

// auditCommand is `mesh leaders audit`.
type auditCommand struct {
	asker
	scope          string
	after          int64 // negative: the newest records
	limit          int
	follow, verify bool

	records *terminal.Table
	first   *core.Record // of those verified
	last    *core.Record
}

func newAuditCommand() *cobra.Command {
	c := &auditCommand{}
	cmd := c.asks(&cobra.Command{
		Use:   "audit",
		Short: "Show who led what when, who asked for it, and why",
		Long: "Shows records of the audit trail, newest last: every change of leadership, of members and of nodes, with\n" +
			"who asked for it and why.\n\n" +
			"With --verify each record is hashed anew: one whose content was changed, or that does not follow the one\n" +
			"before it, ends the command with exit code 1. That shows that the records which are printed are\n" +
			"whole and in order; what came before the first of them it does not show.",
		Example: "  omnirelay mesh leaders audit --scope global-control --limit 20\n  omnirelay mesh leaders audit --follow --verify",
		Args:    cobra.NoArgs,
	}, readRoles, answerTimeout, answerWait, func(ctx context.Context, _ []string) error { return c.run(ctx) })
	f := cmd.Flags()
	f.StringVar(&c.scope, "scope", "", "only records of this scope")
	f.Int64Var(&c.after, "after", -1, "the records that follow this number (default the newest ones)")
	f.IntVar(&c.limit, "limit", 100, "how many to look at, 1 to 100000; the newest are at most 1000")
	f.BoolVar(&c.follow, "follow", false, "go on with what is recorded from now on")
	f.BoolVar(&c.verify, "verify", false, "check the chain of hashes")
	complete(cmd, "scope", c.offer(c.scopes, 1))
	return cmd
}

func (c *auditCommand) run(ctx context.Context) error {
	if c.limit < 1 || c.limit > 100_000 {
		return fmt.Errorf("--limit %d: want 1 to 100000", c.limit)
	}
	c.records = terminal.NewTable("SEQ", "TIME", "KIND", "ABOUT", "MEMBER", "TERM", "FENCE", "REASON", "ACTOR", "WHY")
	if c.wide() {
		c.records = terminal.NewTable("SEQ", "TIME", "KIND", "ABOUT", "MEMBER", "TERM", "FENCE", "REASON", "ACTOR", "WHY", "CORRELATION", "SESSION", "REVISION", "HASH")
	}
	whole := &controlpb.ReadAuditResponse{}
	for newest := c.after < 0; c.limit > 0; {
		page, err := c.page(ctx, min(c.limit, auditBatch))
		if err != nil {
			return err
		}
		whole.Records = append(whole.Records, page...)
		if c.limit -= len(page); newest || len(page) == 0 {
			break
		}
	}
	if err := c.show(whole); err != nil {
		return err
	}
	if c.follow {
		return c.goOn(ctx)
	}
	if c.last != nil {
		c.note("verified %s, %d to %d: none was changed, none is missing; the last has the hash %x",
			plural(int(c.last.Seq-c.first.Seq+1), "record"), c.first.Seq, c.last.Seq, c.last.Hash)
	} else if c.verify {
		c.note("there was nothing to verify")
	}
	return nil
}

// goOn shows what is recorded, as it is.
func (c *auditCommand) goOn(ctx context.Context) error {
	c.after = max(c.after, 0)
	return unlessInterrupted(ctx, c.again(ctx, pollEvery, func(ctx context.Context) (bool, error) {
		records, err := c.page(ctx, auditBatch)
		if err != nil || len(records) == 0 {
			return false, err
		}
		return false, c.show(&controlpb.ReadAuditResponse{Records: records})
	}, func(why string) { c.note("%s; asking on", why) }))
}

// page reads the next records, or the newest. To be verified all are asked for: the chain goes through
// those of other scopes.
func (c *auditCommand) page(ctx context.Context, limit int) ([]*controlpb.AuditRecord, error) {
	most := uint32(limit) //nolint:gosec // at most auditBatch
	request := &controlpb.ReadAuditRequest{Limit: &most}
	if !c.verify {
		request.Scope = c.scope
	}
	if after := uint64(max(c.after, 0)); c.after >= 0 {
		request.After = &after
	}
	answer, err := c.ReadAudit(ctx, request)
	if err != nil || len(answer.GetRecords()) == 0 {
		return nil, err
	}
	records := answer.GetRecords()
	c.after = int64(records[len(records)-1].GetSeq())
	if c.verify {
		err = c.check(records)
	}
	return records, err
}

// errChain is an audit trail that is not what was recorded.
var errChain = errors.New("the audit trail has been tampered with, or is damaged")

// check verifies records behind those that were verified before.
func (c *auditCommand) check(records []*controlpb.AuditRecord) error {
	var chain []*core.Record
	for _, r := range records {
		record, err := recordOf(r)
		if err != nil {
			return err
		}
		chain = append(chain, record)
	}
	if err := registry.VerifyChain(c.last, chain); err != nil {
		return fmt.Errorf("%w: %w; compare with another node by --grpc-url", errChain, err)
	}
	if c.first == nil {
		c.first = chain[0]
	}
	c.last = chain[len(chain)-1]
	return nil
}

// kindNumbers are those of all kinds of events.
var kindNumbers = func() map[string]uint32 {
	numbers := map[string]uint32{}
	for k := range uint32(64) { // more than there are: others are named by their number
		numbers[core.EventKind(k).String()] = k
	}
	return numbers
}()

// recordOf is the record as it was hashed.
func recordOf(a *controlpb.AuditRecord) (*core.Record, error) {
	kind, known := kindNumbers[a.GetKind()]
	if !known {
		return nil, fmt.Errorf("record %d is of the kind %s, which this omnirelay does not know and so cannot verify; use that of the node's version", a.GetSeq(), a.GetKind())
	}
	previous, err1 := hex.DecodeString(a.GetPreviousHash())
	hash, err2 := hex.DecodeString(a.GetHash())
	if err := errors.Join(err1, err2); err != nil {
		return nil, fmt.Errorf("%w: record %d has a hash that is none: %w", errChain, a.GetSeq(), err)
	}
	r := &core.Record{Seq: a.GetSeq(), Revision: a.GetRevision(), Ordinal: a.GetOrdinal(), Kind: kind, Scope: a.GetScope(), ScopeKind: a.GetScopeKind(), Labels: a.GetLabels(),
		MemberId: a.GetMemberId(), Session: a.GetSession(), Term: a.GetTerm(), Fence: a.GetFenceToken(), Reason: a.GetReason(), CorrelationId: a.GetCorrelationId(),
		Actor: a.GetActor(), WallNs: a.GetOccurredAt().AsTime().UnixNano(), PrevHash: previous, Hash: hash, Why: a.GetWhy(), Subject: a.GetSubject(), Address: a.GetAddress()}
	if a.GetIssuedAt() != nil {
		r.IssuedWallNs = a.GetIssuedAt().AsTime().UnixNano()
	}
	return r, nil
}

// show prints records of the scope that was asked for.
func (c *auditCommand) show(page *controlpb.ReadAuditResponse) error {
	shown := &controlpb.ReadAuditResponse{}
	for _, r := range page.GetRecords() {
		if c.scope == "" || r.GetScope() == c.scope {
			shown.Records = append(shown.Records, r)
			c.records.Add(auditCells(r, c.wide())...)
		}
	}
	if !c.forPrograms() {
		return c.table(c.records)
	}
	if c.follow && len(shown.GetRecords()) == 0 {
		return nil
	}
	return c.print(shown)
}

func auditCells(r *controlpb.AuditRecord, wide bool) []terminal.Cell {
	about := cmp.Or(r.GetScope(), r.GetSubject(), "-")
	row := terminal.Text(number(r.GetSeq()), at(r.GetOccurredAt()), r.GetKind(), about, dash(r.GetMemberId()), "-", "-", dash(r.GetReason()), dash(r.GetActor()), dash(r.GetWhy()))
	row[2].Style = kindStyle(r.GetKind())
	if r.GetTerm() != 0 {
		row[5].Text, row[6].Text = number(r.GetTerm()), number(r.GetFenceToken())
	}
	if wide {
		row = append(row, terminal.Text(r.GetCorrelationId(), number(r.GetSession()), number(r.GetRevision()), r.GetHash()[:min(len(r.GetHash()), 12)])...)
	}
	return row
}
