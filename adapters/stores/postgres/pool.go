package postgres

import (
	"cmp"
	"context"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// pool gives up a connection only when it has failed or has been replaced, because a new login may be impossible: the
// password may be a token that has expired, or the server may be full. pgxpool closes a connection when it is old, and
// when one answer is late.
type pool struct {
	life    context.Context
	connect func(context.Context) (*pgx.Conn, error)
	idle    chan *pgx.Conn // its capacity is the pool's size
	working sync.WaitGroup

	mu         sync.Mutex
	open       int                              // connections that are idle or in use, but not late
	late       map[*pgx.Conn]context.CancelFunc // connections that owe an answer for which nobody waits
	connecting bool
	next       *event
}

// event is the end of an attempt to connect, or the loss of a connection.
type event struct {
	happened chan struct{}
	err      error // of the attempt
}

func newPool(life context.Context, size int, connect func(context.Context) (*pgx.Conn, error)) *pool {
	return &pool{
		life: life, connect: connect, idle: make(chan *pgx.Conn, size),
		late: map[*pgx.Conn]context.CancelFunc{}, next: &event{happened: make(chan struct{})},
	}
}

// announce wakes the callers of acquire. The caller must hold the mutex.
func (p *pool) announce(err error) {
	p.next.err = err
	close(p.next.happened)
	p.next = &event{happened: make(chan struct{})}
}

// acquire waits for a connection. If no new one can be made, it waits for those in use.
func (p *pool) acquire(ctx context.Context) (*pgx.Conn, error) {
	var failure error
	for {
		p.mu.Lock()
		ended := cmp.Or(ctx.Err(), p.life.Err())
		if ended != nil || failure != nil && p.open == 0 {
			p.mu.Unlock()
			return nil, noConnection{cmp.Or(failure, ended)}
		}
		if failure == nil && !p.connecting && len(p.idle) == 0 && p.open < cap(p.idle) {
			p.connecting = true
			p.working.Go(p.grow)
		}
		e := p.next
		p.mu.Unlock()
		select {
		case conn := <-p.idle:
			return conn, nil
		case <-e.happened:
			failure = cmp.Or(e.err, failure)
		case <-ctx.Done():
		case <-p.life.Done():
		}
	}
}

// grow outlasts the call that needed the connection, so that a slow login still succeeds.
func (p *pool) grow() {
	conn, err := p.connect(p.life)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.connecting = false
	if err == nil {
		for _, abort := range p.late {
			abort()
		}
		p.add(conn)
	}
	p.announce(err)
}

// add makes a connection idle, or closes it if it cannot be used. The caller must hold the mutex.
func (p *pool) add(conn *pgx.Conn) (added bool) {
	if c := conn.PgConn(); c.IsClosed() || c.IsBusy() || c.TxStatus() != 'I' || p.open == cap(p.idle) || p.life.Err() != nil {
		discard(conn)
		return false
	}
	p.open++
	p.idle <- conn
	return true
}

func (p *pool) release(conn *pgx.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.open--
	if !p.add(conn) {
		p.checkIdle()
	}
}

// hold is a [Lender].
func (p *pool) hold(ctx context.Context, use func(*pgx.Conn) error) error {
	conn, err := p.acquire(ctx)
	if err != nil {
		return err
	}
	defer p.release(conn)
	return use(conn)
}

// run returns when ctx ends, but lets use go on until it has its answer or a new connection has been made.
func (p *pool) run(ctx context.Context, use func(context.Context, *pgx.Conn) error) error {
	conn, err := p.acquire(ctx)
	if err != nil {
		return err
	}
	done, abort := p.start(conn, use)
	select {
	case err := <-done:
		abort()
		p.release(conn)
		return err
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		p.setAside(conn, done, abort)
		p.checkIdle()
		return ctx.Err()
	}
}

func (p *pool) start(conn *pgx.Conn, use func(context.Context, *pgx.Conn) error) (<-chan error, context.CancelFunc) {
	ctx, abort := context.WithCancel(p.life)
	done := make(chan error, 1)
	go func() { done <- use(ctx, conn) }()
	return done, abort
}

// setAside takes a connection out of the pool until done. The caller must hold the mutex.
func (p *pool) setAside(conn *pgx.Conn, done <-chan error, abort context.CancelFunc) {
	p.open--
	p.late[conn] = abort
	go func() {
		<-done //nolint:errcheck // its caller has already been told that it was late
		abort()
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.late, conn)
		p.add(conn)
	}()
}

// checkIdle follows the trouble of one connection. Most often the server or the network was the cause, and each of the
// others would cost a call. The caller must hold the mutex.
func (p *pool) checkIdle() {
	for {
		select {
		case conn := <-p.idle:
			done, abort := p.start(conn, func(ctx context.Context, conn *pgx.Conn) error {
				err := pgconn.ValidateConnectTargetSessionAttrsReadWrite(ctx, conn.PgConn())
				if err != nil {
					discard(conn)
				}
				return err
			})
			p.setAside(conn, done, abort)
		default:
			p.announce(nil)
			return
		}
	}
}

// close must follow the end of life. Connections that are in use are closed when their calls notice that.
func (p *pool) close() {
	p.mu.Lock()
	for len(p.idle) > 0 {
		select {
		case conn := <-p.idle:
			discard(conn)
		default:
		}
	}
	p.mu.Unlock()
	p.working.Wait()
}
