package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/backoff"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// maxMessageBytes bounds what a node may send at once, as other languages' clients do.
	maxMessageBytes = 4 << 20
	// maxUnsent bounds what waits to be sent to a node; what is more is dropped, and
	// said again by the member.
	maxUnsent = 256
)

// Reasons to leave a node.
var (
	errLate  = errors.New("the node did not accept the stream in time")
	errSpare = errors.New("another node serves this member") // nothing is wrong with it
)

// revokedError is a denial by a node that had welcomed the member. The member has lost a
// permission, but may still have others.
type revokedError struct{ error }

func (e revokedError) Unwrap() error { return e.error }

// link is the attachment to one node. Its fields are guarded by the client's mu, as far
// as they change.
type link struct {
	address string
	conn    Conn
	out     chan *controlpb.AttachRequest
	// silentAt is when a message that nothing was heard since counts as unanswered;
	// core.Never: all are answered.
	silentAt core.Time
	askedAt  core.Time     // when the first of those was sent
	jitter   time.Duration // added to patience, so that not all members leave a node at once
	since    core.Time     // when it welcomed this member
	answered bool
	silent   bool // so that another is looked for
	leave    context.CancelCauseFunc
}

// attach keeps the member attached to some node until the client stops. One that is silent
// is left when another has answered, not before: it may be well and only lack a registrar,
// and the next may be dead, or cut off from the others. The pauses between calls grow, since
// nodes may be slow because too many call them.
func (c *Client) attach() {
	c.keepUp()
	headStart := c.patience() / 2
	for {
		silent, served := c.attachment()
		if served {
			headStart = c.patience() / 2
			select {
			case <-c.ctx.Done():
				return
			case <-c.doubted:
				continue
			}
		}
		address, ok := c.endpoints.next(c.ctx, silent)
		if !ok {
			return
		}
		// The next is called when this one has failed, or takes its time.
		headStart = c.headStart(headStart)
		waiting, over := context.WithTimeout(c.ctx, headStart)
		c.tasks.Go(func() {
			defer signal(c.doubted)
			defer over()
			if served, err := c.attachTo(address, over); c.ctx.Err() == nil {
				c.left(address, served, err)
			}
		})
		for waiting.Err() == nil {
			select {
			case <-waiting.Done():
			case <-c.doubted:
				if headStart > callWithin && !c.lapsed() { // it was elected meanwhile, and has no such time
					over()
				}
			}
		}
		if errors.Is(waiting.Err(), context.DeadlineExceeded) {
			headStart = min(2*headStart, c.o.attachWithin())
		}
	}
}

// attachment is the node that is attached to, empty for none, and whether it serves: then no other is needed.
func (c *Client) attachment() (address string, serves bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link == nil {
		return "", false
	}
	return c.link.address, !c.link.silent
}

// left draws conclusions from the end of an attachment.
func (c *Client) left(address string, served bool, err error) {
	if errors.Is(err, errSpare) {
		return
	}
	level := slog.LevelDebug // OnWaiting tells of a cluster where no node serves, once
	if served {
		level = slog.LevelWarn
		c.endpoints.served()
	}
	c.logger.Log(c.ctx, level, "disconnected from a node", "endpoint", address, "error", err)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.trouble = err
	switch useless := c.endpoints.refused(address, err); {
	case errors.As(err, new(revokedError)):
		c.member.RepeatStands() // only the runs whose stands are refused now will end
		c.poke()
	case useless:
		c.failAll(err)
	}
}

// attachTo attaches to one node and stays until it or the connection fails, or another
// serves instead. It calls over when the node has welcomed the member. served tells whether
// the node did its part for a while.
func (c *Client) attachTo(address string, over func()) (served bool, err error) {
	ctx, leave := context.WithCancelCause(c.ctx)
	defer leave(nil)
	late := time.AfterFunc(c.o.attachWithin(), func() { leave(errLate) })
	defer late.Stop()
	conn, err := c.conns.to(address)
	if err != nil {
		return false, because(ctx, err)
	}
	stream, err := controlpb.NewLeadershipMemberServiceClient(conn).Attach(ctx)
	if err != nil {
		return false, because(ctx, err)
	}
	first, err := stream.Recv()
	if err != nil {
		return false, because(ctx, err)
	}
	late.Stop()
	l := &link{
		address: address, conn: conn, out: make(chan *controlpb.AttachRequest, maxUnsent), leave: leave,
		silentAt: core.Never, jitter: backoff.Jitter(c.o.TTL / 10),
	}
	if err := c.welcomed(l, first.GetWelcome()); err != nil {
		return false, err
	}
	defer c.detached(l)
	over()
	var writer sync.WaitGroup
	defer writer.Wait()
	defer leave(nil)
	writer.Go(func() { write(ctx, stream, l) })
	if err = c.read(ctx, stream, l); status.Code(err) == codes.PermissionDenied {
		err = revokedError{err}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	// One that answers and then always fails is to be called no more often than others.
	return l.answered && c.clock.Now().Sub(l.since) > c.o.TTL/2, err
}

// because is why a call failed: when it was ended from here, for that reason.
func because(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	return err
}

// welcomed looks at who answered, and makes it the node to talk to.
func (c *Client) welcomed(l *link, w *controlpb.Welcome) error {
	if w == nil {
		return errors.New("the stream did not start with a Welcome message; check that the endpoint is a node's gRPC address")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster == "" {
		c.cluster = w.GetClusterId()
	}
	if c.link != nil && !c.link.silent {
		return errSpare
	}
	if w.GetClusterId() != c.cluster {
		return fmt.Errorf("the node belongs to cluster %q, want %q; check the endpoints", w.GetClusterId(), c.cluster)
	}
	now := c.clock.Now()
	if err := c.member.Widen(now, core.Epsilon(w.GetClockDriftPermille())); err != nil {
		return fmt.Errorf("the node's clock drift setting is not usable: %w", err)
	}
	l.since = now
	if c.link != nil {
		c.former = append(c.former, c.link)
	}
	c.former = slices.DeleteFunc(c.former, func(f *link) bool {
		again := f.address == l.address
		if again {
			f.dismiss()
		}
		return again
	})
	c.link = l
	c.calls.prefer(l.address) // one connection will do
	c.member.Attached(now)
	c.flush(now)
	c.poke()
	c.logger.Info("attached", "endpoint", l.address, "node", w.GetNodeId(), "transport", w.GetTransport())
	return nil
}

func (c *Client) detached(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.former = slices.DeleteFunc(c.former, func(f *link) bool { return f == l })
	if l != c.link {
		return
	}
	c.link = nil
	if n := len(c.former); n > 0 {
		c.link, c.former = c.former[n-1], c.former[:n-1]
	}
}

// heard tells that a node answered. The others are left. mu is held.
func (c *Client) heard(now core.Time, l *link) {
	if l.silentAt != core.Never {
		before := c.slowest.Load()
		c.slowest.Store(max(int64(now.Sub(l.askedAt)), before-before/8))
	}
	l.silentAt, l.answered, l.silent = core.Never, true, false
	c.trouble = nil
	for _, other := range append(c.former, c.link) {
		if other != l {
			other.dismiss()
		}
	}
	c.link, c.former = l, nil
}

// dismiss leaves a node that is not needed any more, without a break: the node would take
// the member for dead. No more is sent to it.
func (l *link) dismiss() {
	close(l.out)
	time.AfterFunc(callWithin, func() { l.leave(errSpare) })
}

// write sends what the member says.
func write(ctx context.Context, stream controlpb.LeadershipMemberService_AttachClient, l *link) {
	for {
		select {
		case <-ctx.Done():
			return
		case m, more := <-l.out:
			if !more {
				_ = stream.CloseSend() // the reader is told how it ended
				return
			}
			if err := stream.Send(m); err != nil {
				return // the reader is told why
			}
		}
	}
}

// read takes what the node says until it says no more.
func (c *Client) read(ctx context.Context, stream controlpb.LeadershipMemberService_AttachClient, l *link) error {
	for {
		p, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return errSpare // it ends so only when it was dismissed
		}
		if err != nil {
			return because(ctx, err)
		}
		if f := p.GetFarewell(); f != nil {
			c.endpoints.hint(f.GetOthers()...)
			return fmt.Errorf("the node closed the stream: %s", f.GetReason())
		}
		m, err := wire.ReplicaMessageFrom(p)
		if err != nil {
			return fmt.Errorf("invalid message from the node: %w", err)
		}
		c.receive(l, m)
	}
}

// send queues a message that will be unanswered at some time. mu is held.
func (l *link) send(p *controlpb.AttachRequest, now, silentAt core.Time) {
	select {
	case l.out <- p:
	default:
	}
	if l.silentAt == core.Never {
		l.askedAt = now
	}
	l.silentAt = min(l.silentAt, silentAt)
}

// watchLink doubts a node that is silent for too long, while there is time to attach to
// another before the lease ends. It returns when to look again. mu is held.
func (c *Client) watchLink(now core.Time) core.Time {
	l := c.link
	if l == nil || l.silent {
		return core.Never
	}
	if now >= l.silentAt {
		l.silent = true
		c.logger.Warn("a node does not answer; trying another", "endpoint", l.address)
		signal(c.doubted)
		return core.Never
	}
	return l.silentAt
}
