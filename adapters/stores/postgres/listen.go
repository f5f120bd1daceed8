package postgres

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

// listener receives the notifications of direct mode. It borrows the pool's only connection between calls, so that 50
// copies fit into PostgreSQL's default max_connections.
type listener struct {
	name     string        // is the payload of its own server's notifications
	notified chan struct{} // holds a token after a notification
	idle     chan struct{} // holds a token after a call has ended

	mu        sync.Mutex
	calls     int                // that use the connection or wait for it
	interrupt context.CancelFunc // makes the listener return the connection
}

func newListener(name string) *listener {
	return &listener{name: name, notified: make(chan struct{}, 1), idle: make(chan struct{}, 1), interrupt: func() {}}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// connect returns a new connection that listens on a channel.
func (l *listener) connect(ctx context.Context, hosts []*pgx.ConnConfig, channel string) (*pgx.Conn, error) {
	for _, c := range hosts {
		c.OnNotification = func(_ *pgconn.PgConn, n *pgconn.Notification) {
			if n.Payload != l.name {
				signal(l.notified)
			}
		}
	}
	conn, err := connect(ctx, hosts)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	// A pooler invents the process id. There, LISTEN would send the notifications to the pooler's other clients.
	var backend int64
	var standby bool
	err = conn.QueryRow(ctx, "SELECT pg_backend_pid(), pg_is_in_recovery()", pgx.QueryExecModeExec).Scan(&backend, &standby)
	if err == nil && !standby && backend == int64(conn.PgConn().PID()) {
		conn.PgConn().CustomData()[usesKey] = map[string]int{}
		_, err = conn.Exec(ctx, "LISTEN "+pgx.Identifier{channel}.Sanitize())
		signal(l.notified) // for the changes that were missed
	}
	if err != nil {
		discard(conn)
		return nil, err
	}
	return conn, nil
}

// yield keeps the listener away from the connection until resume is called.
func (l *listener) yield() (resume func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls++
	l.interrupt()
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.calls--
		signal(l.idle)
	}
}

// read receives notifications until a call needs the connection. It returns false if the connection failed.
func (l *listener) read(ctx context.Context, pool *pool) bool {
	turn, cancel := context.WithCancel(ctx)
	defer cancel()
	l.mu.Lock()
	busy := l.calls > 0
	l.interrupt = cancel
	l.mu.Unlock()
	if busy {
		select {
		case <-l.idle:
		case <-ctx.Done():
		}
		return true
	}
	err := pool.hold(turn, func(conn *pgx.Conn) error { return conn.PgConn().WaitForNotification(turn) })
	return err == nil || turn.Err() != nil
}

// Watch serves [stores.Log.Watch].
func (s *server) Watch(ctx context.Context, changed func()) {
	if !s.direct() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.life, cancel)()
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() {
		for ctx.Err() == nil {
			if !s.listener.read(ctx, s.pool) { // the calls on the log report why
				backoff.Sleep(ctx, backoff.Jitter(time.Second))
			}
		}
	})
	for {
		select {
		case <-s.listener.notified:
			changed()
		case <-ctx.Done():
			return
		}
	}
}
