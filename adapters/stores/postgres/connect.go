package postgres

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	connectTimeout = 5 * time.Second        // for each address
	nextHostAfter  = 250 * time.Millisecond // the next host is then tried as well
)

// waysOf returns the ways in which pgx would try to connect: for each host with TLS, without it, or both.
func waysOf(c *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
}

// byHost returns a copy of the settings for each of their hosts.
func byHost(all *pgx.ConnConfig) (hosts []*pgx.ConnConfig) {
	for i := 0; i <= len(all.Fallbacks); {
		c := all.Copy()
		ways, n := waysOf(c)[i:], 1
		if len(ways) > 1 && ways[0].Host == ways[1].Host && (ways[0].TLSConfig == nil) != (ways[1].TLSConfig == nil) {
			n = 2
		}
		c.Host, c.Port, c.TLSConfig, c.Fallbacks = ways[0].Host, ways[0].Port, ways[0].TLSConfig, ways[1:n]
		hosts, i = append(hosts, c), i+n
	}
	return hosts
}

// reloadCredentials returns a function that gives each new connection the current password and certificates. pgx reads
// the files that a URL names when it parses the URL. If that fails, as during a rotation, the last good ones are used.
func reloadCredentials(o Options, good *target) func() []*pgx.ConnConfig {
	var mu sync.Mutex
	var failing bool
	return func() (hosts []*pgx.ConnConfig) {
		mu.Lock()
		defer mu.Unlock()
		parsed, err := parseURL(o.URL)
		if err == nil {
			good = parsed
		} else if !failing {
			o.Logger.Warn("cannot reload the files that the PostgreSQL URL names; the last good ones stay active", "error", err)
		}
		failing = err != nil
		for _, c := range good.hosts {
			c = c.Copy()
			c.Password = cmp.Or(o.Credentials.Current().Password, c.Password)
			hosts = append(hosts, c)
		}
		return hosts
	}
}

// connect returns a connection to the first of the hosts, and of their addresses, that accepts it. pgx alone would wait
// out each silent one, for longer than a lease lasts.
func connect(ctx context.Context, hosts []*pgx.ConnConfig) (*pgx.Conn, error) {
	return first(ctx, hosts, func(ctx context.Context, host *pgx.ConnConfig) (*pgx.Conn, error) {
		if isSocket(host.Host) {
			return pgx.ConnectConfig(ctx, host)
		}
		lookup, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		addresses, err := host.LookupFunc(lookup, host.Host)
		if err != nil {
			return nil, err
		}
		return first(ctx, addresses, func(ctx context.Context, address string) (*pgx.Conn, error) {
			c := host.Copy()
			c.LookupFunc = fixedAddress(address)
			return pgx.ConnectConfig(ctx, c)
		})
	})
}

// first tries the next candidate whenever one fails or is slow. While it waits for a silent one, it repeats those that
// have failed, since a standby may have been promoted. As in libpq, a refused login rules out the later candidates.
func first[T any](ctx context.Context, candidates []T, try func(context.Context, T) (*pgx.Conn, error)) (*pgx.Conn, error) {
	type result struct {
		index int
		conn  *pgx.Conn
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, errs := make(chan result), make([]error, len(candidates))
	repeat := func(i int) {
		for again := true; again; {
			conn, err := try(ctx, candidates[i])
			select {
			case results <- result{i, conn, err}:
			case <-ctx.Done():
				discard(conn)
			}
			again = err != nil && !refusesLogin(err) && backoff.Sleep(ctx, 2*nextHostAfter)
		}
	}
	for started := 0; slices.Contains(errs, nil); {
		var slow <-chan time.Time
		if started < len(errs) {
			go repeat(started)
			started, slow = started+1, time.After(nextHostAfter)
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			} else if r.index < len(errs) {
				errs[r.index] = r.err
				if refusesLogin(r.err) {
					errs = errs[:r.index+1]
				}
			}
		case <-slow:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, cmp.Or(errors.Join(errs...), errors.New("the host has no address"))
}

func refusesLogin(err error) bool {
	return slices.Contains([]string{"28P01", "3D000", codeForbidden}, refusal(err).Code) // password, database, CONNECT
}

// discard closes a connection, if there is one, without a good-bye that could take long.
func discard(conn *pgx.Conn) {
	if conn != nil {
		_ = conn.PgConn().Conn().Close()
		_ = conn.Close(context.Background())
	}
}

func fixedAddress(address string) pgconn.LookupFunc {
	return func(context.Context, string) ([]string, error) { return []string{address}, nil }
}

func isAbstractSocket(host string) bool { return strings.HasPrefix(host, "@") }

func lookupHost(ctx context.Context, host string) (addresses []string, err error) {
	if isAbstractSocket(host) {
		return []string{host}, nil
	}
	ips, err := resolve.Host(ctx, host)
	for _, ip := range ips {
		addresses = append(addresses, ip.String())
	}
	return addresses, err
}

// addresses returns the hosts that may need a name server, as host:port.
func (t *target) addresses() (addresses []string) {
	for _, c := range t.hosts {
		if network, address := pgconn.NetworkAddress(c.Host, c.Port); network == "tcp" && !isAbstractSocket(c.Host) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// dialer wraps connections below TLS, because channel binding needs the *tls.Conn itself.
func dialer(dial pgconn.DialFunc) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if host, port, _ := net.SplitHostPort(address); isAbstractSocket(host) {
			network, address = "unix", host+"/.s.PGSQL."+port
		}
		conn, err := overtime.From(ctx).Dialer(dial)(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return uncancelled{conn}, nil
	}
}

// uncancelled is a connection whose server cannot be asked to cancel. pgx asks
// whenever it gives a connection up. But a commit that waits for its synchronous
// standby, once cancelled, is shown to all although no standby has it. What runs
// too long ends by statement_timeout, which spares commits.
type uncancelled struct{ net.Conn }

func (uncancelled) RemoteAddr() net.Addr { return &net.UnixAddr{Net: "none"} }

// noConnection is a failure to connect. pgx gives a line for each attempt, with and without TLS.
type noConnection struct{ error }

func (e noConnection) Unwrap() error { return e.error }

func (e noConnection) Error() string {
	lines := strings.FieldsFunc(e.error.Error(), func(r rune) bool { return r == '\n' || r == '\t' })
	return "no connection: " + strings.Join(slices.Compact(lines), " ") + certificateRemedy(e.error)
}
