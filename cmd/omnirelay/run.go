package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/omnirelay/meshrun"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// exitCode is an error that settles the exit code. Without a cause nothing is printed.
type exitCode struct {
	code  int
	cause error
}

func (e *exitCode) Error() string { return fmt.Sprint(e.cause) }
func (e *exitCode) Unwrap() error { return e.cause }

// minRunTTL leaves a tenth of a second for the killing.
const minRunTTL = time.Second

// runCommand is `omnirelay run`.
type runCommand struct {
	asker              asker // for completion and hints
	member             client.Options
	job                jobFlags
	plan               meshrun.Run
	zone               string
	isolation          commandline.Choice
	transport          commandline.Choice
	verbose, noWitness bool
	witness            *supervisor.Witness
}

func newRunCommand() *cobra.Command {
	r := &runCommand{isolation: commandline.Choice{Of: []string{"auto", "pidns", "cgroup", "none"}}}
	r.transport.Of = []string{"http2", "http3"}
	r.asker.roles, r.asker.timeout = readRoles, perNode
	cmd := &cobra.Command{
		Use:   "run --scope S [flags] -- CMD ARGS...",
		Short: "Run a command only while leading a scope",
		Long: `Campaigns for the scope and runs CMD once elected. CMD and all of its descendants are killed before another
member can be elected, even if the network fails or this process is suspended. --verbose prints the
exceptions that apply on this machine. CMD gets LEADERSHIP_SCOPE, LEADERSHIP_TERM and
LEADERSHIP_FENCE (the fencing token) in its environment.

With --once or --once-per, CMD runs to success once among all hosts, and the others exit with 0 without
running it. If CMD fails or its host dies, a host that is waiting runs it. CMD also gets LEADERSHIP_KEY,
LEADERSHIP_PERIOD_START (in Unix seconds) and LEADERSHIP_ATTEMPT. omnirelay jobs runs shows past runs.

Without those flags, CMD is a service: if it fails, its scope is an outage until it is led again or retired.
A service that stays stopped by SIGSTOP for --ttl is killed, and loses the leadership.
With --lock or --no-wait, CMD is a one-off task, as under flock, and only the exit code reports its failure.

Exit codes:
  CMD's  CMD ended (128+n if signal n killed it)
  1      refused or failed
  2      another process still leads after --timeout
  3      the leadership was lost before CMD ended
  69     not elected in time, and no other leader is known; the cluster may be down, or a cordon applies
  71     not elected in time because of a limit of the cluster
  74     CMD succeeded, but the cluster did not confirm the record, so CMD may run again
  75     another process leads or a cordon applies, and --no-wait was given
  79     not run, because a later period is waiting or has begun
  80     not run, because the key has used all of its --attempts
  124    CMD was stopped after --max-run-time`,
		Example: `  omnirelay run --scope billing/nightly --once-per 24h --quiet -- ./bill --all
  omnirelay run --scope billing/monthly --once-per 1mo --time-zone Europe/Berlin --attempts 3 -- ./invoice
  omnirelay run --scope db/migrate --once v42 -- ./migrate
  omnirelay run --scope billing/deploy --lock -- ./deploy
  omnirelay run --scope billing/worker -- ./worker
  ` + storeVariable + `=postgres://db/app omnirelay run --scope backup/nightly --once-per 24h -- ./backup`,
		Args:        cobra.ArbitraryArgs,
		Annotations: map[string]string{outlivesReader: "", wrapsCommand: ""},
		RunE:        r.run,
	}
	cmd.Flags().SetInterspersed(false) // what follows CMD is CMD's
	f := cmd.Flags()
	f.StringVar(&r.plan.Job.Scope.ID, "scope", "", "scope to lead; it is declared if it does not exist")
	f.BoolVar(&r.plan.Job.Scope.NoWait, "no-wait", false, "exit with 75 at once if another process leads; implies --lock, except for a job or with --lock=false")
	f.BoolVarP(&r.plan.Quiet, "quiet", "q", false, "print progress and warnings only if the run fails; CMD's output is not affected")
	f.StringVar(&r.member.Address, "address", "", "host:port at which CMD accepts requests, published to clients that look up the leader")
	f.Int32Var(&r.plan.Job.Scope.Priority, "priority", 0, "election priority; the candidate with the highest priority wins")
	f.DurationVar(&r.plan.Timeout, "timeout", 0, "how long to wait to be elected; 0, the default, means no limit, or 10s with --no-wait, after any wait for old leases in direct mode")
	f.DurationVar(&r.member.TTL, "ttl", meshrun.DefaultTTL, "lease duration, at least 1s: another member can be elected this long after the last renewal; without this flag, at least the cluster's safe TTL, and 200s for a job in direct mode, which can have up to 10m")
	f.DurationVar(&r.plan.Grace, "grace", 0, "time between SIGTERM and SIGKILL when the lease cannot be renewed; 0, the default, means a fifth of --ttl, or 0.8s without --ttl or for a long lease in direct mode")
	f.DurationVar(&r.plan.StopWithin, "stop-within", 10*time.Second, "time between SIGTERM and SIGKILL in a handover, unless the operator's --within ends sooner, and for processes that CMD leaves behind; a job that exits this soon after SIGHUP or SIGQUIT has not succeeded")
	f.Var(&r.isolation, "isolation", "how to track CMD's descendants; auto is cgroup or none, and pidns hides other processes from CMD; see docs/build/mesh-run.md")
	f.BoolVar(&r.noWitness, "no-witness", false, "if this process is killed, make the successor wait for the lease instead of only for CMD's death")
	f.BoolVarP(&r.verbose, "verbose", "v", false, "log session events to standard error")
	f.StringVar(&r.asker.clusterPath, "cluster", "", clusterUsage)
	f.StringVar(&r.asker.storeURL, "store", "", storeUsage)
	f.StringVar(&r.asker.registry, "registry", "", registryUsage)
	f.StringSliceVar(&r.member.Endpoints, "grpc-url", nil, "gRPC addresses of nodes, such as 127.0.0.1:7412, instead of those in the cluster file")
	f.Var(&r.transport, "transport", "protocol to the nodes; http3 falls back to HTTP/2 if UDP fails or a node is busy")
	f.StringVar(&r.member.TLS.CA, "ca", "", "CA certificate file, instead of ca in the cluster file")
	f.StringVar(&r.member.TLS.Cert, "cert", "", "member certificate file, instead of clients.member in the cluster file")
	f.StringVar(&r.member.TLS.Key, "key", "", "private key file for --cert")
	f.StringVar(&r.member.TokenFile, "token-file", "", "file with a bearer token, such as that of a service account, instead of clients.member in the cluster file")
	f.StringVar(&r.member.MemberID, "member-id", "", "member id to campaign as (default: the credential's member, or with --store the name of CMD)")
	f.StringVar(&r.member.Process, "name", "", "name of this process in lists and commands (default $"+client.ProcessVariable+", or HOST-PID)")
	f.StringVar(&r.zone, "zone", "", "zone of this process, for zone preferences and drains; short for --label zone=ZONE")
	f.StringToStringVar(&r.member.Labels, "label", nil, "label of this process as KEY=VALUE; may be repeated")
	r.job.define(cmd)
	complete(cmd, "scope", r.asker.offer((*asker).scopes, 1))
	complete(cmd, "isolation", fixed(r.isolation.Of))
	complete(cmd, "transport", fixed(r.transport.Of))
	return cmd
}

func (r *runCommand) check(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("no command to run; usage: %s", cmd.UseLine())
	}
	if err := (&supervisor.Command{Args: args}).Check(); err != nil {
		return fmt.Errorf("cannot run the command: %w", err)
	}
	if ttl := r.member.TTL; ttl < minRunTTL || ttl > core.MaxTTL {
		return fmt.Errorf("--ttl %v: must be %v to %v", ttl, minRunTTL, core.MaxTTL)
	}
	if r.plan.Timeout < 0 || r.plan.Grace < 0 || r.plan.StopWithin < 0 {
		return errors.New("--timeout, --grace and --stop-within must not be negative")
	}
	if zone, given := r.member.Labels[zoneLabel]; given && r.zone != "" && zone != r.zone {
		return fmt.Errorf("--zone %s contradicts --label %s=%s; give only one of them", r.zone, zoneLabel, zone)
	}
	return cmp.Or(core.CheckProcess("name", r.member.Process), core.CheckText("zone", r.zone, core.MaxLabelValue), r.job.check(cmd))
}

// labels returns the labels of the session.
func (r *runCommand) labels() map[string]string {
	labels := map[string]string{}
	maps.Copy(labels, r.member.Labels)
	if r.zone != "" {
		labels[zoneLabel] = r.zone
	}
	return labels
}

func (r *runCommand) run(cmd *cobra.Command, args []string) error {
	if err := r.check(cmd, args); err != nil {
		return err
	}
	if cmd.Flags().Changed("ttl") {
		r.plan.TTL = r.member.TTL
	}
	job := &r.plan.Job
	if job.Scope.NoWait && cmd.Flags().Changed("timeout") {
		r.plan.Timeout = cmp.Or(r.plan.Timeout, meshrun.NoWaitTimeout)
	}
	job.Key, job.Period, job.Attempts, job.MaxRunTime = r.job.key, r.job.period, r.job.attempts, r.job.maxRunTime
	job.OverdueAfter = r.job.overdueAfter
	if cmd.Flags().Changed("lock") {
		r.plan.Lock = &r.job.lock
	}
	notes := &runNotes{out: cmd.ErrOrStderr(), quiet: r.plan.Quiet}
	r.plan.Note, r.plan.OnStopped, r.plan.Hint = notes.add, notes.flush, r.asker.hint
	err := r.supervise(cmd, args, notes.add)
	if exit, settled := errors.AsType[*meshrun.Exit](err); settled {
		if r.plan.Quiet && exit.Code == meshrun.ExitBusy && exit.Cause != nil {
			return &exitCode{code: exit.Code} // this is routine on all hosts but one, and cron would send mail
		}
		err = &exitCode{code: exit.Code, cause: exit.Cause}
	}
	if err != nil {
		notes.flush()
	}
	return err
}

func (r *runCommand) supervise(cmd *cobra.Command, args []string, note func(text string)) error {
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, notIgnored(supervisor.Forwarded)...)
	defer signal.Stop(signals)
	site, err := supervisor.Survey(supervisor.Isolation(r.isolation.String()))
	if err != nil {
		return fmt.Errorf("--isolation %s: %w; use auto to pick a method that works on this machine", &r.isolation, err)
	}
	if site.Warning != "" && (r.verbose || runtime.GOOS != "linux") { // on Linux, little remains that is worth a line in every run
		note(site.Warning)
	}
	if cmd.Context().Err() != nil && len(signals) == 0 { // the signal came before it could be forwarded
		return meshrun.Signalled(syscall.SIGTERM)
	}
	c, err := r.stand(cmd, note)
	defer func() {
		if err != nil || r.plan.Close(c) { // otherwise the witness reports this exit
			r.witness.Close()
		}
	}()
	if err != nil {
		return err
	}
	command := supervisor.Command{Args: args, Env: os.Environ(), Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Site: site}
	return plainRefusal(r.plan.Supervise(cmd.Context(), c, command, signals, r.witness))
}

// plainRefusal removes gRPC's prefix from a refusal, because cron may mail it.
func plainRefusal(err error) error {
	if client.Reason(err) != "" && !errors.As(err, new(*meshrun.Exit)) {
		return &told{error: err, text: plain(err)}
	}
	return err
}

// stand makes this process a candidate, with what the flags leave out from the cluster file.
func (r *runCommand) stand(cmd *cobra.Command, note func(text string)) (*client.Client, error) {
	if url, err := chooseStore(cmd); err != nil {
		return nil, err
	} else if url != "" && cmd.Flags().Changed("transport") {
		return nil, errors.New("--transport selects the protocol to a cluster's nodes, and direct mode has none; remove the flag")
	} else if url != "" {
		return r.standInStore(cmd, url, note)
	}
	cluster, err := findCluster(r.asker.clusterPath)
	if err != nil {
		return nil, err
	}
	o, own := r.member, cluster.Member()
	if r.transport.String() == "http3" {
		o.Prefer = transport.HTTP3ThenHTTP2
	}
	if len(o.Endpoints) == 0 {
		o.Endpoints = cluster.Endpoints()
	}
	if o.TLS.CA = cmp.Or(o.TLS.CA, own.CA); o.TLS.Cert == "" && o.TLS.Key == "" && o.TokenFile == "" {
		o.TLS.Cert, o.TLS.Key = own.Cert, own.Key
		o.TokenFile = cmp.Or(cluster.Clients["member"], &client.ClusterClient{}).TokenFile
	}
	switch {
	case len(o.Endpoints) == 0:
		return nil, fmt.Errorf("no cluster file found: pass --cluster, set %s, install a readable %s, or pass --grpc-url, --ca, --cert and --key; "+
			"without a cluster, set %s to the URL of a store, or pass --store URL", client.ClusterVariable, client.SystemCluster, storeVariable)
	case o.TLS.CA == "":
		return nil, errors.New("no certificate authority is configured: pass --ca, or set ca in the cluster file")
	case o.TokenFile == "" && (o.TLS.Cert == "" || o.TLS.Key == ""):
		return nil, errors.New("no member certificate: " + hint("cert", "issue", "member", "NAME") + " issues one; pass it as --cert and --key, or add it as clients.member to " +
			strings.TrimSpace("the cluster file "+cluster.Path) + "; for a bearer token, pass --token-file")
	}
	r.completeMember(cmd, &o, cluster.Witness, note)
	noteNoWitness(r.witness.Start(), note)
	prepareToIdle()
	c, err := client.New(o)
	if err == nil && c.MemberID() == "" && o.TokenFile == "" && isOwnCertificate(o.TLS) {
		return nil, fmt.Errorf("the certificate in %s has no member id: pass --member-id if a grant allows one, or issue a member certificate with %s", o.TLS.Cert, hint("cert", "issue", "member", "NAME"))
	}
	return c, err
}

// isOwnCertificate reports whether the files hold one of this product's certificates.
func isOwnCertificate(files transport.Files) bool {
	certificates, err := transport.LoadCertificates(files, nil)
	return err == nil && certificates.Identity().Kind != ""
}

// completeMember sets the options that do not depend on where the registry is, and prepares the witness.
func (r *runCommand) completeMember(cmd *cobra.Command, o *client.Options, sharedWitness string, note func(text string)) {
	o.Labels = r.labels()
	*o = r.plan.Member(*o)
	o.Logger = slog.New(shortTTLHandler(note))
	if r.verbose {
		o.Logger = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	}
	o.Witness = cmp.Or(os.Getenv(witness.Variable), sharedWitness)
	if r.noWitness {
		o.Witness = client.NoWitness
	}
	var err error
	r.witness, err = supervisor.PrepareWitness(o)
	noteNoWitness(err, note)
}

func noteNoWitness(err error, note func(text string)) {
	if err != nil {
		note("if this process is killed, its successor waits for the lease, because no witness could be started: " + err.Error())
	}
}
