package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/commandline"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/adapters/terminal"
	"github.com/omnirelay/leadership/core"
)

// exitLost is the exit code of mesh run when leadership was lost before CMD had ended.
const exitLost = 3

// exitCode is an error that settles the exit code. Without a cause nothing is printed.
type exitCode struct {
	code  int
	cause error
}

func (e *exitCode) Error() string { return fmt.Sprint(e.cause) }
func (e *exitCode) Unwrap() error { return e.cause }

const (
	// runTTL is longer than that of services: a command that has to be stopped and started
	// is not to be for every hiccup of the network.
	runTTL = 5 * time.Second
	// minRunTTL leaves a tenth of a second for the killing.
	minRunTTL = time.Second
)

// runCommand is `mesh run`.
type runCommand struct {
	asker                    asker // for completion and hints
	member                   client.Options
	scope                    string
	priority                 int32
	isolation                commandline.Choice
	grace, stopWithin, limit time.Duration
	verbose                  bool
}

func newRunCommand() *cobra.Command {
	r := &runCommand{isolation: commandline.Choice{Of: []string{"auto", "pidns", "cgroup", "none"}}}
	r.asker.roles, r.asker.timeout = readRoles, perNode
	cmd := &cobra.Command{
		Use:   "run --scope S [flags] -- CMD ARGS...",
		Short: "Run a command only while leading a scope",
		Long: "Stands for the scope and runs CMD once it is led. CMD and all that it started are dead before\n" +
			"the registry can let anybody else lead: also when the network is gone or this process is\n" +
			"stopped. Where a system cannot promise all of that, it is said at the start.\n" +
			"CMD finds LEADERSHIP_SCOPE, LEADERSHIP_TERM and LEADERSHIP_FENCE in its environment.\n\n" +
			"Exit codes: CMD's own when it ended (128+n: killed by signal n), 1 refused or failed,\n" +
			"2 not elected within --timeout, 3 leadership was lost first.",
		Example: "  omnirelay mesh run --scope billing/nightly -- ./bill --all",
		Args:    cobra.ArbitraryArgs,
		RunE:    r.run,
	}
	cmd.Flags().SetInterspersed(false) // what follows CMD is CMD's
	f := cmd.Flags()
	f.StringVar(&r.scope, "scope", "", "the scope to lead; it is declared if nobody has")
	f.StringVar(&r.member.Address, "address", "", "host:port at which CMD takes calls, for whoever looks for the leader")
	f.Int32Var(&r.priority, "priority", 0, "among those who stand for the scope; the highest is elected")
	f.DurationVar(&r.limit, "timeout", 0, "the longest wait to be elected; 0: for ever")
	f.DurationVar(&r.member.TTL, "ttl", runTTL, "how long after the last renewal another can be elected")
	f.DurationVar(&r.grace, "grace", 0, "how long CMD has to end, after SIGTERM, when the lease is not renewed (default a fifth of the TTL)")
	f.DurationVar(&r.stopWithin, "stop-within", 10*time.Second, "how long CMD has to end, after SIGTERM, when the scope is to be handed over")
	f.Var(&r.isolation, "isolation", "what holds CMD's descendants together: auto, pidns, cgroup or none; see docs/mesh-run.md")
	f.BoolVarP(&r.verbose, "verbose", "v", false, "say on standard error what happens to the session")
	f.StringVar(&r.asker.clusterPath, "cluster", "", clusterUsage)
	f.StringSliceVar(&r.member.Endpoints, "grpc-url", nil, "gRPC addresses of nodes, like 127.0.0.1:7412, instead of those in the cluster file")
	f.StringVar(&r.member.TLS.CA, "ca", "", "file with the cluster's authority, instead of the cluster file's")
	f.StringVar(&r.member.TLS.Cert, "cert", "", "the member's certificate, instead of clients.member in the cluster file")
	f.StringVar(&r.member.TLS.Key, "key", "", "the key of --cert")
	f.StringVar(&r.member.MemberID, "member-id", "", "the member to stand as (default the one that the certificate names)")
	complete(cmd, "scope", r.asker.offer((*asker).scopes, 1))
	complete(cmd, "isolation", fixed(r.isolation.Of))
	return cmd
}

func (r *runCommand) check(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("no command to run: %s", cmd.UseLine())
	}
	if _, err := exec.LookPath(args[0]); err != nil {
		return fmt.Errorf("the command to run: %w", err)
	}
	if ttl := r.member.TTL; ttl < minRunTTL || ttl > core.MaxTTL {
		return fmt.Errorf("--ttl %v: want %v to %v", ttl, minRunTTL, core.MaxTTL)
	}
	if r.limit < 0 || r.grace < 0 || r.stopWithin < 0 {
		return errors.New("--timeout, --grace, --stop-within: want none below 0")
	}
	return nil
}

func (r *runCommand) run(cmd *cobra.Command, args []string) error {
	if err := r.check(cmd, args); err != nil {
		return err
	}
	site, err := supervisor.Survey(supervisor.Isolation(r.isolation.String()))
	if err != nil {
		return fmt.Errorf("--isolation %s: %w; auto takes what works here", &r.isolation, err)
	}
	note := func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), "omnirelay:", terminal.Clean(text)) } // nodes may say anything
	if site.Warning != "" {
		note(site.Warning)
	}
	signals := make(chan os.Signal, 16)
	for _, s := range supervisor.Forwarded {
		if !signal.Ignored(s) { // as under nohup
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	c, err := r.stand(cmd, note)
	if err != nil {
		return err
	}
	defer c.Close() // its session would expire all the same
	ttl := r.member.TTL
	job := &supervisor.Job{
		Client: c, Scope: client.Scope{ID: r.scope, Priority: r.priority}, TTL: ttl, Margin: ttl / 10, Grace: cmp.Or(r.grace, ttl/5), StopWithin: r.stopWithin,
		WaitFor: r.limit, Signals: signals, Note: note,
		Command: supervisor.Command{Args: args, Env: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Site: site},
	}
	code, err := job.Run(context.WithoutCancel(cmd.Context())) // signals are the command's
	return r.result(code, err)
}

// stand makes this process a candidate, with what the flags leave out from the cluster file.
func (r *runCommand) stand(cmd *cobra.Command, note func(text string)) (*client.Client, error) {
	cluster, err := findCluster(r.asker.clusterPath)
	if err != nil {
		return nil, err
	}
	o, own := r.member, cluster.Member()
	o.Grace = r.stopWithin + o.TTL // the scope is held until CMD is dead
	if len(o.Endpoints) == 0 {
		o.Endpoints = cluster.Endpoints()
	}
	if o.TLS.CA = cmp.Or(o.TLS.CA, own.CA); o.TLS.Cert == "" && o.TLS.Key == "" {
		o.TLS.Cert, o.TLS.Key = own.Cert, own.Key
	}
	switch {
	case len(o.Endpoints) == 0:
		return nil, fmt.Errorf("no cluster to stand in: give --cluster, or set %s, or give --grpc-url, --ca, --cert and --key", client.ClusterVariable)
	case o.TLS.CA == "":
		return nil, errors.New("no authority to trust: give --ca, or name one under ca in the cluster file")
	case o.TLS.Cert == "" || o.TLS.Key == "":
		return nil, errors.New("no certificate to stand with: " + hint("cert", "issue", "member", "NAME") + " issues one; give it as --cert and --key, or name it under clients.member in the cluster file")
	}
	o.UnsignedTokens = true
	o.OnWaiting = func(w client.Waiting) { note(w.String()) }
	o.Logger = slog.New(slog.DiscardHandler)
	if r.verbose {
		o.Logger = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	}
	c, err := client.New(o)
	if err == nil && c.MemberID() == "" {
		return nil, fmt.Errorf("the certificate in %s names no member: give --member-id, if the cluster grants it one, or issue another with %s", o.TLS.Cert, hint("cert", "issue", "member", "NAME"))
	}
	return c, err
}

// result is the exit code of how the job ended.
func (r *runCommand) result(code int, err error) error {
	var interrupted *supervisor.Interrupted
	switch {
	case err == nil && code == 0:
		return nil
	case err == nil:
		return &exitCode{code: code}
	case errors.Is(err, supervisor.ErrLost):
		return &exitCode{code: exitLost, cause: err}
	case errors.Is(err, supervisor.ErrNotElected):
		return fmt.Errorf("%w: not elected to lead %s within %v; %s says who leads it", errTimedOut, r.scope, r.limit,
			r.asker.hint("mesh", "leaders", "status", "--scope", r.scope))
	case errors.As(err, &interrupted):
		if s, ok := interrupted.Signal.(syscall.Signal); ok {
			return &exitCode{code: 128 + int(s)}
		}
	}
	return err
}
