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

	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/internal/member/copylink"
	"github.com/omnirelay/leadership/internal/system/clock"
)

// MaxEndpoints is the maximum length of [Options.Endpoints].
const MaxEndpoints = 64

// Options configures a [Client]. Every field is optional.
type Options struct {
	// Endpoints are the gRPC addresses of the nodes, as host:port. One reachable node is enough, but list them all
	// so that the client can start while some are down. If it is empty, the cluster file that [FindCluster] finds
	// supplies the addresses, and the certificate too unless TLS is set.
	Endpoints []string
	// OnlyEndpoints restricts the client to Endpoints. Set it if the addresses that the nodes announce are not
	// reachable. By default, the client learns about added and removed nodes about once a minute.
	OnlyEndpoints bool
	// Cluster is the id of the cluster. Nodes of any other cluster are refused. The default is the cluster of the
	// first node that answers.
	Cluster string
	// Registry names the registry in direct mode: a schema in PostgreSQL, or a key prefix in etcd and Redis. The default
	// is the environment variable LEADERSHIP_REGISTRY. A URL that names another registry is refused.
	Registry string
	// TLS names the PEM files of the certificate authorities and of this member's certificate and key. They are
	// reloaded when they change. Without Cert and Key, the client authenticates with TokenFile or Bearer.
	TLS transport.Files
	// Bearer returns the bearer token to send with a call, or "" for none. It runs for every call, so it should
	// cache the token.
	Bearer func(ctx context.Context) (string, error)
	// TokenFile is a file that contains the bearer token, such as that of a Kubernetes service account. It is reloaded
	// when it changes. It cannot be combined with Bearer.
	TokenFile string

	// Prefer selects the protocols. By default, a client that only watches tries HTTP/3 first. A member uses
	// HTTP/2, where renewals cost less, many members can connect quickly, and a closed connection is noticed at
	// once. With [transport.HTTP3ThenHTTP2], a member tries HTTP/3 first too. When its node stops answering, it
	// continues over HTTP/2 in time to keep its lease. Direct mode ignores Prefer.
	Prefer transport.Preference

	// MemberID is the identity under which this process campaigns; see [core.CheckMemberID]. Processes that share an
	// id are separate candidates. The default is the member that the certificate names. With TokenFile, or a
	// certificate from another system, it is the member that the nodes grant to that credential. Any other client
	// without a member id can only watch.
	MemberID string
	// Process names this process among those of its member, so that tools can show it and transfers, drains and
	// assignments can address it. It should be unique, and has the syntax of a member id. The default is the value of
	// [ProcessVariable], or else HOST-PID. While another client of this process has the default name, -2, -3 and so
	// on is appended.
	Process string
	// Address is the host:port at which this process serves the scopes that it leads. It is published in its
	// tokens, where package route finds it. The host 0.0.0.0 or [::], which a listener on ":8080" reports, is replaced by an
	// address of this machine, with a warning.
	Address string
	// Labels describe this process to operators, and the label "zone" names its zone; see [Zones]. If it is nil, the
	// host name and process id are used.
	Labels map[string]string
	// Weight is this member's relative share when scopes are balanced. The default is 1.
	Weight uint32
	// Capacity is the most shards (scopes of the kind "shard") that this process leads and prepares for at a time, up to
	// [core.MaxLeads]. Shards for which no process has room stay without a leader. By default there is no limit.
	Capacity int
	// OpenTimeout is how long this process may take to open a shard: to return from Gained in package shards, or to call
	// [Opened]. The context then ends with [ErrOpenTimeout], and the shard goes to another process. By default there is no limit.
	OpenTimeout time.Duration
	// TTL is the length of the session's lease, from [core.MinTTL] to [core.MaxTTL]. It bounds how long the scopes
	// of a dead leader wait for a successor. The default is [core.DefaultTTL] with RaiseTTL. In direct mode it is 4 s, and
	// [core.DirectJobTTL] for jobs. It can be up to [core.MaxDirectTTL] there, or [core.MaxJobTTL] if the client runs only jobs.
	TTL time.Duration
	// RaiseTTL makes TTL a minimum. If the first node that answers needs a longer TTL for a healthy leader to outlast
	// the loss of a node, the client uses that one. In direct mode, jobs use their default. Margin does not change.
	RaiseTTL bool
	// Margin is how long before the end of the lease the contexts of [Client.Run] end, so that work in progress
	// can stop in time. It must be less than half the TTL. The default is TTL/10. An eviction does not wait for
	// the margin; see [Withhold].
	Margin time.Duration
	// Grace limits how long a function may keep its scope after its context has ended. A successor then starts beside it.
	// By default the successor waits until the function returns, as long as the lease is renewed. The default is 30 s only
	// after OpenTimeout, [Progress] or [Job.MaxRunTime] was exceeded.
	Grace time.Duration
	// Prepare loads what the function of [Client.Run] will need, before this process takes a scope over from the
	// live leader that t names. That leader is asked to stop only after Prepare has returned nil. After an error
	// or PrepareTimeout, another member is asked, or the leader stays. Prepare must return when ctx ends.
	//
	// A failover does not call Prepare, and may elect a process whose Prepare has failed or is still running.
	Prepare func(ctx context.Context, t Token) error
	// PrepareTimeout is how long one call of Prepare may take, from [core.MaxPrepare], which is the default, to
	// [core.MaxPrepareTimeout]. It does not extend the time limit of [Client.RunAndDrain], and a drain with a time limit waits
	// at most that long, or MaxPrepare.
	PrepareTimeout time.Duration
	// OnStuck is called if a function has not returned 30 s after its context has ended, or after Grace if that is set. A program
	// that prefers a restart can exit here.
	OnStuck func(Token)
	// ClockDrift is the largest error in the rate of a clock, in parts per thousand, below 500. If the cluster's
	// setting is larger, that applies, even to the current lease. The default is [core.DefaultEpsilon].
	ClockDrift core.Epsilon
	// UnsignedTokens turns off signed tokens. By default, if the cluster signs tokens, the client fetches one when
	// a leadership is first used for a call, with at most 4 such requests at a time.
	UnsignedTokens bool

	// Witness is the Unix socket of the witness that reports this process's exit, so that after a crash its
	// successors need not wait for the lease. The default is the socket in the environment variable
	// OMNIRELAY_WITNESS, or else the one in the cluster file, or else /run/omnirelay/witness.sock. With a custom Dial
	// there is no default. Set it to [NoWitness] if a write of this process that arrives after its exit could do harm,
	// or if child processes act under its lease.
	Witness string

	// Dial connects to an endpoint. The default uses TLS, Bearer and Prefer.
	Dial Dialer
	// Logger receives messages about sessions, connections and refusals. The default is [slog.Default].
	Logger *slog.Logger
	// OnWaiting reports within two seconds why this process does not lead a scope, and again when the reason
	// changes. A lasting outage is not reported again. It must not block. The default writes to Logger.
	OnWaiting func(Waiting)
	// AfterClose is called once, at the end of [Client.Close], to release what Dial has used.
	AfterClose func()
	// Clock measures leases, with its one method Now() core.Time. The default is the machine's clock.
	Clock clock.Source
	// Copy is set by the Open functions of direct mode. Leave it nil.
	Copy copylink.Copy

	learnsMember bool // the first node that answers names the member
	usesReader   bool // the credential is clients.read of the cluster file
}

// What Options.Labels are when they are left out.
const (
	labelHost = "host"
	labelPID  = "pid"
)

// complete fills in what was left out, in a copy that shares nothing with the caller.
func (o Options) complete() Options {
	o.Endpoints, o.Labels = slices.Clone(o.Endpoints), maps.Clone(o.Labels)
	if host, err := os.Hostname(); o.Labels == nil && err == nil {
		o.Labels = map[string]string{labelHost: host, labelPID: strconv.Itoa(os.Getpid())}
	}
	o.labelCapacity()
	o.labelPrepareTimeout()
	if o.TTL == 0 {
		o.TTL, o.RaiseTTL = core.DefaultTTL, true
	}
	o.Margin = cmp.Or(o.Margin, o.TTL/10)
	o.Logger = cmp.Or(o.Logger, slog.Default())
	o.replaceWildcard(net.InterfaceAddrs)
	if o.OnStuck == nil {
		o.OnStuck = func(Token) {}
	}
	if o.OnWaiting == nil {
		o.OnWaiting = func(w Waiting) {
			if !copylink.DescribesFailure(w.Detail) {
				o.Logger.Info("waiting to lead", "scope", w.Scope, "because", w.Detail)
			}
		}
	}
	if o.Clock == nil {
		o.Clock = &clock.Clock{}
		clock.Warn(o.Logger)
	}
	if o.campaigns() && o.Prefer == transport.PreferHTTP3 {
		o.Prefer = transport.OnlyHTTP2
	}
	return o
}

// validate reports all that is wrong and not looked at by lease.NewMember.
func (o *Options) validate() error {
	var all []error
	if n := len(o.Endpoints); n == 0 || n > MaxEndpoints {
		all = append(all, fmt.Errorf("endpoints: got %d, want 1 to %d addresses like 127.0.0.1:7412", n, MaxEndpoints))
	}
	for _, e := range o.Endpoints {
		if err := checkEndpoint(e); err != nil {
			all = append(all, fmt.Errorf("endpoints: %w", err))
		}
	}
	if o.TTL < 0 {
		all = append(all, fmt.Errorf("ttl: got %v, want a positive duration", o.TTL))
	} else if o.Margin < 0 || o.Margin >= o.TTL/2 {
		all = append(all, fmt.Errorf("margin: got %v, want a positive duration below half the TTL of %v", o.Margin, o.TTL))
	}
	if err := core.CheckProcess("process", o.Process); err != nil {
		all = append(all, fmt.Errorf("%w; correct Options.Process or %s", err, ProcessVariable))
	}
	if o.Registry != "" && o.Copy == nil {
		all = append(all, errors.New("registry: a cluster has only one registry; remove the option, or use direct mode"))
	}
	if d := o.PrepareTimeout; d != 0 && (d < core.MaxPrepare || d > core.MaxPrepareTimeout) {
		all = append(all, fmt.Errorf("prepareTimeout: got %v, want %v to %v, or 0 for the default", d, core.MaxPrepare, core.MaxPrepareTimeout))
	}
	if o.OpenTimeout < 0 {
		all = append(all, fmt.Errorf("openTimeout: got %v, want a positive duration, or 0 for no limit", o.OpenTimeout))
	}
	if o.Grace < 0 {
		all = append(all, fmt.Errorf("grace: got %v, want a positive duration, or 0 for no limit", o.Grace))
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

func (o *Options) memberConfig() lease.MemberConfig {
	id := cmp.Or(o.MemberID, "nobody") // never sent; see session.send
	return lease.MemberConfig{
		MemberID: id, Process: o.Process, Address: o.Address, Labels: o.Labels, Weight: o.Weight, TTL: o.TTL, Epsilon: o.ClockDrift,
		Instance: rand.Text(), Seed: mathrand.Uint64(), Manual: true, Prepares: o.Prepare != nil,
	}
}
