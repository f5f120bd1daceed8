package peers

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/nodepb"
)

const (
	auditProtocol = "leadership-audit/1"
	// auditTimeout bounds the exchange of one page.
	auditTimeout = 10 * time.Second
	// maxAuditBytes and maxAuditRecords bound a received page.
	maxAuditBytes   = 4 << 20
	maxAuditRecords = 16_384
)

// AuditPages returns about a megabyte of consecutive audit records that end with the record before-1, or none if that
// record is not stored.
type AuditPages func(before uint64) ([]*core.Record, error)

// ServeAudit answers other nodes' calls of [Peers.FetchAudit] from pages. Until it is called, they get no records.
func (p *Peers) ServeAudit(pages AuditPages) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.audit = pages
}

// Nodes returns the other nodes whose addresses are known, sorted by name.
func (p *Peers) Nodes() (nodes []Node) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for _, out := range p.outbound {
		nodes = append(nodes, Node{ID: out.id, Name: out.name, Address: out.route.best()})
	}
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	return nodes
}

// FetchAudit asks a node for the audit records that precede the record before. The caller must verify them.
func (p *Peers) FetchAudit(ctx context.Context, from Node, before uint64) ([]*core.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, auditTimeout)
	defer cancel()
	raw, err := p.dialer(&net.Dialer{Timeout: connectTimeout})(ctx, "tcp", from.Address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn := tls.Client(raw, p.o.Certificates.Client(from.Name, auditProtocol))
	hello := &nodepb.Hello{ClusterId: p.o.ClusterID, From: uint64(p.o.Self), To: uint64(from.ID)}
	if err := writeMessages(conn, hello, &nodepb.AuditRequest{Before: before}); err != nil {
		return nil, err
	}
	in, page := bufio.NewReader(conn), &nodepb.AuditPage{}
	if err := readAnswer(in); err != nil {
		return nil, err
	}
	if err := (protodelim.UnmarshalOptions{MaxSize: maxAuditBytes}).UnmarshalFrom(in, page); err != nil {
		return nil, err
	}
	if len(page.Records) > maxAuditRecords {
		return nil, fmt.Errorf("the page has %d audit records; the limit is %d", len(page.Records), maxAuditRecords)
	}
	records := make([]*core.Record, len(page.Records))
	for i, data := range page.Records {
		records[i] = &core.Record{}
		if err := proto.Unmarshal(data, records[i]); err != nil {
			return nil, fmt.Errorf("audit record %d of the page: %w", i, err)
		}
	}
	return records, nil
}

// serveAudit answers one request on an admitted connection. The caller of a failed exchange tries again later.
func (p *Peers) serveAudit(conn *tls.Conn, in *bufio.Reader) {
	_ = conn.SetDeadline(time.Now().Add(auditTimeout)) // the next read reports a closed connection
	request := &nodepb.AuditRequest{}
	if (protodelim.UnmarshalOptions{MaxSize: maxGreeting}).UnmarshalFrom(in, request) != nil {
		return
	}
	if page, err := p.auditPage(request.GetBefore()); err != nil {
		_ = writeMessages(conn, &nodepb.Answer{Refusal: err.Error()})
	} else {
		_ = writeMessages(conn, &nodepb.Answer{}, page)
	}
}

func (p *Peers) auditPage(before uint64) (*nodepb.AuditPage, error) {
	p.mu.RLock()
	pages, page := p.audit, &nodepb.AuditPage{}
	p.mu.RUnlock()
	if pages == nil {
		return page, nil
	}
	records, err := pages(before)
	page.Records = make([][]byte, len(records))
	for i := 0; i < len(records) && err == nil; i++ {
		page.Records[i], err = proto.Marshal(records[i])
	}
	return page, err
}

func writeMessages(conn net.Conn, messages ...proto.Message) error {
	for _, m := range messages {
		if _, err := protodelim.MarshalTo(conn, m); err != nil {
			return err
		}
	}
	return nil
}
