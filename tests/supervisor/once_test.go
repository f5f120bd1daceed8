//go:build setup

package supervisor_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	ports "github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// steady is a TTL that a busy machine does not use up.
var steady = []string{"--ttl", "20s"}

func with(flags ...string) settings { return settings{flags: slices.Concat(steady, flags)} }

// expect waits for the exit code, and checks the output. An empty text means that there must be no output.
func (r *runner) expect(code int, text string) {
	r.f.t.Helper()
	got := r.awaitExit(patience)
	output, err := os.ReadFile(r.output)
	must(r.f.t, err)
	if got != code || !strings.Contains(string(output), text) || text == "" && len(output) > 0 {
		r.f.t.Errorf("%v: exit code %d and output %q, want %d and %q", r.cmd.Args, got, output, code, text)
	}
}

func (r *runner) awaitOutput(text string) {
	r.f.t.Helper()
	harness.Await(r.f.t, patience, "the output "+text, func() error {
		if !r.said(text) {
			return errors.New("not yet")
		}
		return nil
	})
}

func (f *field) cli(args ...string) string {
	f.t.Helper()
	text, code := harness.Output(f.t, patience, "omnirelay", append(args, "--cluster", f.cluster.ManifestPath())...)
	if code != 0 {
		f.t.Errorf("%v: exit code %d: %s", args, code, text)
	}
	return text
}

func TestOnceRunsAKeyToSuccessOnce(t *testing.T) {
	f := newField(t, 1)
	lastRun := func(want ...string) {
		t.Helper()
		text := f.cli("mesh", "jobs", "list", "-o", "wide")
		if slices.ContainsFunc(want, func(word string) bool { return !strings.Contains(text, word) }) {
			t.Errorf("the list lacks one of %q:\n%s", want, text)
		}
	}
	quiet := []string{"--once", "v1", "--verbose=false", "--quiet"}
	f.runCommand(with(quiet...), "", "sh", "-c", "exit 7").expect(7, "leading "+scope)
	f.runCommand(with(quiet...), "", "sh", "-c", "exit 7").expect(7, "the command failed with exit code 7")
	lastRun(scope, "v1", "failed", "exit code 7")

	// A command that was stopped has not done its work, whatever its exit code is.
	stopped := f.runCommand(with(quiet...), "", "sh", "-c", "trap 'exit 0' TERM; echo up; while :; do sleep 0.05; done")
	stopped.awaitOutput("up\n")
	lastRun("running")
	stopped.signal(syscall.SIGTERM)
	stopped.expect(0, "does not count as a success")

	f.runCommand(with(quiet...), "", "true").expect(0, "")
	lastRun("succeeded")
	runs, failures := f.cli("mesh", "jobs", "runs", "--scope", scope), f.cli("mesh", "jobs", "runs", "--result", "failed", "--since", "1h")
	if strings.Count(runs, "exit code 7") != 2 || !strings.Contains(runs, "succeeded") || strings.Count(failures, "exit code 7") != 2 || strings.Contains(failures, "succeeded") {
		t.Errorf("want two failures and a success, and then only the failures:\n%s\n%s", runs, failures)
	}
	f.runCommand(with(quiet...), "", "false").expect(0, "")
	f.runCommand(with("--once", "v1", "--no-wait"), "", "false").expect(0, "already succeeded")

	f.runCommand(with("--once-per", "876000h", "--overdue-after", "32d"), "", "echo", "billed").expect(0, "billed")
	if list := f.cli("mesh", "jobs", "list", "-o", "json"); !strings.Contains(list, `"2764800s"`) || !strings.Contains(list, `"2069-12-07T00:00:00Z"`) {
		t.Errorf("want the time after which the job is overdue, and its next period:\n%s", list)
	}
	f.runCommand(with("--once-per", "876000h"), "", "false").expect(0, "already succeeded")
	lastRun("1970-01-01T00:00:00Z", "876000h")
	f.cli("status")

	f.cli("mesh", "scopes", "retire", scope)
	f.runCommand(with("--once", "v1"), "", "echo", "again").expect(0, "again")
}

func TestExitCodesTellWhyTheCommandDidNotRun(t *testing.T) {
	f := newField(t, 1)
	var jobs []*runner
	for n := range 5 { // on one certificate
		job := f.runCommand(settings{member: "host", scope: fmt.Sprint("jobs/", n), flags: steady}, "", "sh", "-c", "echo up; exec sleep 3600")
		job.awaitOutput("up\n")
		jobs = append(jobs, job)
	}
	try := func(member string, flags ...string) *runner {
		return f.runCommand(settings{member: member, scope: "jobs/0", flags: slices.Concat(steady, flags)}, "", "echo", "ran")
	}
	try("other", "--no-wait").expect(75, "omnirelay: another process leads the scope: host has led jobs/0 since")
	try("host", "--no-wait", "--once", "k").expect(75, "omnirelay: another process leads")
	try("other", "--no-wait", "--verbose=false", "--quiet").expect(75, "")

	port, err := ports.FreePorts(1)
	must(t, err)
	closed := fmt.Sprint("127.0.0.1:", port)
	try("other", "--timeout", "200ms", "--grpc-url", closed).expect(69, "no node")
	try("other", "--no-wait", "--timeout", "200ms", "--grpc-url", closed).expect(69, "no node")

	jobs[0].signal(syscall.SIGTERM)
	jobs[0].expect(143, "up")
	try("other", "--no-wait").expect(0, "ran")
}

func TestALimitHasItsOwnExitCodeAndNamesItsSetting(t *testing.T) {
	f := newField(t, 1)
	f.cluster = harness.New(t, harness.Options{Nodes: 1, Settings: grants + "limits: {sessionsPerMember: 1}\n"})
	f.runCommand(settings{member: "host", flags: steady}, "", "sh", "-c", "echo up; exec sleep 3600").awaitOutput("up\n")
	f.runCommand(settings{member: "host", scope: "jobs/other", flags: []string{"--timeout", "2s"}}, "", "true").expect(71, "limits.sessionsPerMember")
}

// periodScript logs its start and its effect. The first run of a period then meets that period's fault.
const periodScript = `cd "$0"; echo "$1" >>started
if mkdir first 2>/dev/null; then
	case $2 in
	fails) exit 7 ;;
	dies-before-effect) echo "$1" >victim; exec sleep 3600 ;;
	dies-after-effect) echo "$1" >>effects; echo "$1" >victim; exec sleep 3600 ;;
	esac
fi
echo "$1" >>effects`

var chaosPeriods = flag.Int("periods", 100, "how many periods TestRunsPerPeriod runs with LEADERSHIP_CHAOS")

// Three hosts start the same job in each period. With LEADERSHIP_CHAOS there are 100 periods and three nodes.
func TestRunsPerPeriod(t *testing.T) {
	faults := []struct {
		name            string
		starts, effects int
	}{{"none", 1, 1}, {"fails", 2, 1}, {"dies-before-effect", 2, 1}, {"dies-after-effect", 2, 2}}
	nodes, periods := 1, len(faults)
	if os.Getenv("LEADERSHIP_CHAOS") != "" {
		nodes, periods = 3, *chaosPeriods
	}
	f, tally := newField(t, nodes), map[string]int{}
	for period := range periods {
		fault, dir, hosts := faults[period%len(faults)], t.TempDir(), map[string]*runner{}
		lines := func(name string) []string {
			data, _ := os.ReadFile(filepath.Join(dir, name)) // a missing file has no lines
			return strings.Fields(string(data))
		}
		for _, host := range []string{"host-a", "host-b", "host-c"} {
			flags := []string{"--ttl", "3s", "--once", fmt.Sprint("period-", period)}
			if period/len(faults)%2 == 1 { // as when the whole machine dies
				flags = append(flags, "--no-witness")
			}
			hosts[host] = f.runCommand(settings{member: host, flags: flags}, "", "sh", "-c", periodScript, dir, host, fault.name)
		}
		want := []int{0, 0, 0}
		if fault.name == "fails" {
			want[2] = 7
		} else if fault.name != "none" {
			harness.Await(t, patience, "the first run", func() error {
				if len(lines("victim")) == 0 {
					return errors.New("not yet")
				}
				return nil
			})
			hosts[lines("victim")[0]].signal(syscall.SIGKILL)
			want[2] = killed
		}
		var codes []int
		for _, host := range hosts {
			codes = append(codes, host.awaitExit(patience))
		}
		starts, effects := len(lines("started")), len(lines("effects"))
		if slices.Sort(codes); starts != fault.starts || effects != fault.effects || !slices.Equal(codes, want) {
			t.Errorf("period %d, fault %s: %d starts, %d effects, exit codes %v", period, fault.name, starts, effects, codes)
		}
		tally[fmt.Sprintf("%s: %d starts, %d effects", fault.name, starts, effects)]++
	}
	t.Logf("FIGURE periods by fault and result: %v", tally)
}

// The longest run time stops a run, and the command is told its key.
func TestJobOptionsAndTheOperatorsCommands(t *testing.T) {
	f := newField(t, 1)
	const century = "1970-01-01T00:00:00+09:00"
	job := func(flags ...string) settings {
		return with(slices.Concat([]string{"--once-per", "1200mo", "--time-zone", "Asia/Tokyo", "--attempts", "2"}, flags)...)
	}
	show := `echo "[$LEADERSHIP_KEY $LEADERSHIP_PERIOD_START $LEADERSHIP_ATTEMPT]"`
	f.runCommand(job(), "", "sh", "-c", show+"; exit 7").expect(7, "["+century+" -32400 1]")
	f.runCommand(job("--max-run-time", "100ms"), "", "sleep", "600").expect(124, "longest run time of 100ms")
	f.runCommand(job(), "", "true").expect(80, "all of its attempts")
	text, code := harness.Output(t, patience, "omnirelay", "status", "--cluster", f.cluster.ManifestPath())
	if code == 0 || !strings.Contains(text, "(every 1200mo Asia/Tokyo) failed") || !strings.Contains(text, " jobs done --scope") {
		t.Errorf("status exits with %d: %s", code, text)
	}
	f.cli("status", "--nodes")
	f.cli("mesh", "jobs", "done", "--scope", scope, century)
	f.cli("status")
	f.runCommand(job(), "", "false").expect(0, "already succeeded")
	f.cli("mesh", "jobs", "forget", "--scope", scope, "--schedule", "01200mo Asia/Tokyo", century)
	f.runCommand(job(), "", "sh", "-c", show).expect(0, " 1]")

	// While one run takes long, the waiter for a period gives up when that of the next period arrives.
	long := f.runCommand(with("--once", "long"), "", "sh", "-c", "echo up; exec sleep 600")
	long.awaitOutput("up\n")
	waiter := f.runCommand(with("--once-per", "1s"), "", "false")
	harness.Await(t, patience, "the first period to be announced", func() error {
		if !strings.Contains(f.cli("mesh", "jobs", "keys", "--scope", scope), "waiting") {
			return errors.New("not yet")
		}
		return nil
	})
	announced := time.Now().Unix()
	harness.Await(t, patience, "the next period", func() error {
		if time.Now().Unix() == announced {
			return errors.New("not yet")
		}
		return nil
	})
	next := f.runCommand(with("--once-per", "1s"), "", "echo", "latest")
	waiter.expect(79, "a later period")
	long.signal(syscall.SIGTERM)
	next.expect(0, "latest")
}

// Whenever the timeout expires, the command either runs or keeps its only attempt.
func TestATimeoutUsesNoAttempt(t *testing.T) {
	f := newField(t, 1)
	for timeout := time.Millisecond; timeout < 200*time.Millisecond; timeout = timeout * 3 / 2 {
		job := []string{"--once", timeout.String(), "--attempts", "1"}
		if f.runCommand(with(append(job, "--timeout", timeout.String())...), "", "true").awaitExit(patience) != 0 {
			f.runCommand(with(job...), "", "echo", "ran").expect(0, "ran")
		}
	}
}
