package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	mathrand "math/rand/v2"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/omnirelay/leadership/adapters/clock"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
)

// MaxEndpoints bounds Options.Endpoints.
const MaxEndpoints = 64

// Options settle a Client.
type Options struct {
	// Endpoints are the grpc listeners of the cluster's nodes, as host:port; at most
	// MaxEndpoints. One that can be reached is enough; all of them survive more. None:
	// those of the cluster file, see FindCluster, and its certificate unless TLS says else.
	Endpoints []string
	// OnlyEndpoints calls no other node, as where they cannot be reached at the addresses that they
	// announce. Without it the client follows the cluster as nodes come and go.
	OnlyEndpoints bool
	// Cluster is the id of the cluster. Another is refused. Empty: that of the first node
	// that answers, from then on no other.
	Cluster string
	// TLS names the PEM files of the authorities and of this member's certificate. They
	// are read again when they change. Without Cert and Key the caller proves itself by
	// Bearer.
	TLS transport.Files
	// Bearer gives the token that goes with every call, empty for none. It is asked for
	// every call, so it should keep what it has until that grows old. nil: none.
	Bearer func(ctx context.Context) (string, error)

	// Prefer says which protocols to use; the zero value tries HTTP/3 first for a client that
	// only watches. A member uses HTTP/2 then: a renewal costs half as much as over HTTP/3, a
	// thousand members that come at once are served in seconds, and the end of a connection
	// is noticed at once.
	Prefer transport.Preference

	// MemberID is who this process is; see core.CheckMemberID. Two processes with one id
	// are two candidates that cannot be told apart in the audit trail. Empty: whom the
	// certificate names; if it names no member, the client can only watch.
	MemberID string
	// Address is the host:port at which this process takes calls for what it leads. It is in its tokens,
	// where package route finds it. Empty: none.
	Address string
	// Labels describe this process to people. nil: its host and pid.
	Labels map[string]string
	// Weight is the share of this member when scopes are balanced; 0: 1.
	Weight uint32
	// TTL of the session, core.MinTTL to core.MaxTTL; 0: core.DefaultTTL. It bounds how
	// long a dead leader's scope waits for its successor.
	TTL time.Duration
	// Margin is how long before the end of the lease a context of Run ends, so that work
	// under way can stop in time; below half the TTL. 0: TTL/10.
	Margin time.Duration
	// Grace is how long a function of Run may take to return once its context has ended. 0: 30 s.
	Grace time.Duration
	// Prepare is called before this process takes a scope over from a leader that is asked to hand it over:
	// it loads what the function of Run will need. That leader, which t names, leads on until Prepare has
	// returned nil; it must return when ctx ends. After an error, or after core.MaxPrepare, another member is asked. nil: nothing is
	// prepared.
	Prepare func(ctx context.Context, t Token) error
	// OnStuck is told when a function took longer. Processes that would rather start anew end here.
	// nil: nothing more happens than Run says.
	OnStuck func(Token)
	// ClockDrift is by how many parts per thousand clocks may be wrong; below 500. What
	// the cluster reckons with counts when it is more. 0: core.DefaultEpsilon.
	ClockDrift core.Epsilon
	// UnsignedTokens leaves out signed tokens; else one is fetched for a scope when the
	// first call is stamped under it, where the cluster signs them.
	UnsignedTokens bool

	// Dial connects to an endpoint; nil: over TLS as the options above say.
	Dial Dialer
	// Logger is told of sessions, connections and refusals; nil: slog.Default.
	Logger *slog.Logger
	// OnWaiting is told within two seconds what this process waits for to lead, and again
	// when that changes; nil: Logger is. It must not block.
	OnWaiting func(Waiting)
	// Clock is what leases are measured with; nil: the machine's.
	Clock clock.Source
}

// What Options.Labels are when they are left out.
const (
	labelHost = "host"
	labelPID  = "pid"
)

const defaultGrace = 30 * time.Second

// complete fills in what was left out, in a copy that shares nothing with the caller.
func (o Options) complete() Options {
	o.Endpoints, o.Labels = slices.Clone(o.Endpoints), maps.Clone(o.Labels)
	if host, err := os.Hostname(); o.Labels == nil && err == nil {
		o.Labels = map[string]string{labelHost: host, labelPID: strconv.Itoa(os.Getpid())}
	}
	o.TTL = cmp.Or(o.TTL, core.DefaultTTL)
	o.Margin = cmp.Or(o.Margin, o.TTL/10)
	o.Grace = cmp.Or(o.Grace, defaultGrace)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.OnStuck == nil {
		o.OnStuck = func(Token) {}
	}
	if o.OnWaiting == nil {
		o.OnWaiting = func(w Waiting) { o.Logger.Info("waiting to lead", "scope", w.Scope, "because", w.Detail) }
	}
	if o.Clock == nil {
		o.Clock = &clock.Clock{}
		clock.Warn(o.Logger)
	}
	if o.MemberID != "" && o.Prefer == transport.PreferHTTP3 {
		o.Prefer = transport.OnlyHTTP2
	}
	return o
}

// validate reports all that is wrong and not looked at by lease.NewMember.
func (o *Options) validate() error {
	var all []error
	if n := len(o.Endpoints); n == 0 || n > MaxEndpoints {
		all = append(all, fmt.Errorf("endpoints: %d of them, want 1 to %d like 127.0.0.1:7412", n, MaxEndpoints))
	}
	for _, e := range o.Endpoints {
		if err := checkEndpoint(e); err != nil {
			all = append(all, fmt.Errorf("endpoints: %w", err))
		}
	}
	if o.Margin < 0 || o.Margin >= o.TTL/2 {
		all = append(all, fmt.Errorf("margin: %v, want above 0 and less than half the TTL of %v", o.Margin, o.TTL))
	}
	if o.Grace < 0 {
		all = append(all, fmt.Errorf("grace: %v, want above 0", o.Grace))
	}
	return errors.Join(all...)
}

func checkEndpoint(address string) error {
	host, port, err := net.SplitHostPort(address)
	if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || host == "" || len(address) > 300 {
		return fmt.Errorf("%.300q, want host:port like 127.0.0.1:7412", address)
	}
	return nil
}

func (o *Options) newMember(now core.Time) (*lease.Member, error) {
	id := cmp.Or(o.MemberID, "nobody") // who does not stand is never named to anyone
	return lease.NewMember(lease.MemberConfig{
		MemberID: id, Address: o.Address, Labels: o.Labels, Weight: o.Weight, TTL: o.TTL, Epsilon: o.ClockDrift,
		Instance: rand.Text(), Seed: mathrand.Uint64(), Manual: true, Prepares: o.Prepare != nil,
	}, now)
}
