package peers

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/network/quietconn"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/nodepb"
	"github.com/omnirelay/leadership/wire/nodewire"
)

const (
	// maxQueued messages, or maxQueuedBytes of them, wait for one peer.
	maxQueued      = 4_096
	maxQueuedBytes = 16 << 20
	// maxQueuedAge is above the default election timeout: whoever needed an older message has asked again.
	maxQueuedAge = time.Second
	// batchBytes is how much is taken from a queue at a time.
	batchBytes = 64 << 10
	// snapshotTimeout bounds the sending of one snapshot: the largest at 1 MiB a second.
	snapshotTimeout = 128 * time.Second
	// connectTimeout bounds one attempt, after the name lookup. A failover may wait for the next one.
	connectTimeout = time.Second
	// deadAfter is how long a connection may leave data unacknowledged, and by how much an Answer may be late.
	deadAfter = 2 * time.Second
)

// outbound is the way to one peer.
type outbound struct {
	id        core.NodeID
	name      string
	route     route
	peers     *Peers
	cancel    context.CancelFunc
	messages  *queue
	snapshots chan corelog.Message
	called    chan struct{} // holds a token when the peer has connected here, and so is worth another attempt
	reports   rate.Sometimes
	logger    *slog.Logger
}

func (p *Peers) startOutbound(from source, n Node, fallbacks []string) *outbound {
	ctx, cancel := context.WithCancel(p.ctx)
	out := &outbound{
		id: n.ID, name: n.Name, peers: p, cancel: cancel, messages: newQueue(maxQueued, maxQueuedBytes, maxQueuedAge),
		snapshots: make(chan corelog.Message, 1), called: make(chan struct{}, 1), reports: rate.Sometimes{Interval: 50 * time.Millisecond},
		logger: p.o.Logger.With("peer", n.Name),
	}
	out.route.learn(from, n.Address, fallbacks...)
	p.tasks.Go(func() { out.run(ctx) })
	p.tasks.Go(func() { out.runSnapshots(ctx) })
	return out
}

func (out *outbound) unreachable() { out.reports.Do(func() { out.peers.o.Unreachable(out.id) }) }

// outage is what has happened since a connection last held.
type outage struct {
	rounds int
	logged map[failure]time.Time
}

// failure is a kind of failure that is logged once a minute.
type failure struct {
	address string
	network bool // as opposed to a refusal
}

// run keeps a connection to the peer until ctx ends. Each round tries all of the peer's addresses.
func (out *outbound) run(ctx context.Context) {
	for o := (outage{logged: map[failure]time.Time{}}); ctx.Err() == nil; o.rounds++ {
		for address := range out.route.round {
			if !out.try(ctx, address, &o) {
				break
			}
		}
		select {
		case <-ctx.Done():
		case <-out.called:
		case <-time.After(pause(o.rounds)):
		}
	}
}

// try connects to one address and uses the connection until it ends. It reports whether to try the next address.
func (out *outbound) try(ctx context.Context, address string, o *outage) (next bool) {
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	fallback := out.route.begin(address, abort)
	connected := false
	err := out.exchange(ctx, address, func(ctx context.Context, conn *tls.Conn) error {
		connected = true
		out.route.succeeded()
		if len(o.logged) > 0 {
			out.logger.Info("connection to peer restored", "address", address)
		}
		opened := time.Now()
		err := out.pump(ctx, conn)
		if time.Since(opened) > transport.MaxReconnect {
			o.rounds = 0
			clear(o.logged)
		}
		return err
	})
	if ctx.Err() != nil {
		return false
	}
	out.unreachable()
	if errors.Is(err, errRemoved) {
		out.peers.o.Removed()
	}
	if fallback && !connected { // it is often wrong, and the failure of the peer's own address is in the log
		out.logger.Debug("the peer is not at its fallback address", "address", address, "error", err)
		return true
	}
	maps.DeleteFunc(o.logged, func(_ failure, at time.Time) bool { return time.Since(at) > time.Minute })
	op, _ := errors.AsType[*net.OpError](err)
	if f := (failure{address, errors.Is(err, io.EOF) || op != nil && op.Addr != nil}); o.logged[f].IsZero() {
		o.logged[f] = time.Now()
		out.logger.Warn("connection to peer failed", "address", address, "error", err)
	}
	return !connected
}

// pause grows from MinReconnect to MaxReconnect, less up to a fifth: nodes that lost a peer together do not
// come back together.
func pause(failures int) time.Duration {
	d := backoff.Policy{First: transport.MinReconnect, Max: transport.MaxReconnect}.Delay(failures + 1)
	return d - rand.N(d/5)
}

// exchange connects, has send use the connection once the peer has admitted it, and returns why it ended.
func (out *outbound) exchange(ctx context.Context, address string, send func(context.Context, *tls.Conn) error) error {
	raw, err := out.peers.dialer(&net.Dialer{Timeout: connectTimeout, Control: watchByKernel})(ctx, "tcp", address)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	o := &out.peers.o
	conn := tls.Client(quietconn.Wrap(raw), o.Certificates.Client(out.name, protocol))
	in := bufio.NewReader(conn)
	_ = conn.SetReadDeadline(time.Now().Add(deadAfter)) // the next read tells of a closed connection
	hello := &nodepb.Hello{ClusterId: o.ClusterID, From: uint64(o.Self), To: uint64(out.id), Address: out.peers.address, Ip: ownIP(o.ListenIP, raw.LocalAddr())}
	if _, err := protodelim.MarshalTo(conn, hello); err != nil {
		return err
	}
	if err := readAnswer(in); err != nil {
		return err
	}
	out.peers.tasks.Go(func() {
		var err error
		for err == nil {
			_ = conn.SetReadDeadline(time.Now().Add(2*answerEvery + deadAfter))
			err = readAnswer(in)
		}
		end(err)
	})
	out.peers.tasks.Go(func() { end(out.peers.awaitRevocation(ctx, conn)) })
	if err := send(ctx, conn); err != nil {
		end(err)
	}
	<-ctx.Done()
	return context.Cause(ctx)
}

func readAnswer(in *bufio.Reader) error {
	a := &nodepb.Answer{}
	switch err := (protodelim.UnmarshalOptions{MaxSize: maxGreeting}).UnmarshalFrom(in, a); {
	case err != nil:
		return err
	case a.GetRemoved():
		return errRemoved
	case a.GetRefusal() != "":
		return errors.New(a.GetRefusal())
	}
	return nil
}

// pump sends what is queued as it comes.
func (out *outbound) pump(ctx context.Context, conn io.Writer) error {
	w := bufio.NewWriterSize(conn, batchBytes)
	for {
		messages, _, dropped := out.messages.take(batchBytes, time.Now())
		if dropped > 0 {
			out.unreachable()
		}
		for _, m := range messages {
			if _, err := protodelim.MarshalTo(w, m); err != nil {
				return err
			}
		}
		if len(messages) > 0 {
			continue
		}
		if err := w.Flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-out.messages.signal:
		}
	}
}

// putSnapshot queues a snapshot behind the one that is being sent. One waits at most: the newer holds all that
// the older does.
func (out *outbound) putSnapshot(m corelog.Message) {
	for {
		select {
		case out.snapshots <- m:
			return
		case <-out.snapshots:
			out.unreachable()
		}
	}
}

func (out *outbound) runSnapshots(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-out.snapshots:
			out.sendSnapshot(ctx, &m)
		}
	}
}

// sendSnapshot returns when the peer has read the snapshot and closed the connection.
func (out *outbound) sendSnapshot(ctx context.Context, m *corelog.Message) {
	within, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	began, sent := time.Now(), false
	err := out.exchange(within, out.route.best(), func(_ context.Context, conn *tls.Conn) error {
		encoded, err := nodewire.EncodeMessage(m)
		if err == nil {
			_, err = protodelim.MarshalTo(conn, encoded)
		}
		if sent = err == nil; sent {
			err = conn.CloseWrite()
		}
		return err
	})
	if sent && errors.Is(err, io.EOF) {
		out.logger.Info("snapshot sent", "bytes", len(m.Raft.GetSnapshot().GetData()), "took", time.Since(began))
	} else if ctx.Err() == nil {
		out.logger.Warn("snapshot not sent", "error", err)
		out.unreachable()
	}
}

// signal leaves a token in a channel that has room for one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
