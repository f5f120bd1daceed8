//go:build compat

package compat_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/localcluster"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// An actor is a caller with a member id of its own, so that a scenario can find its sessions and cordon it.
type actor struct {
	caller
	id    string
	files client.ClusterClient
}

func (c *cluster) newActor(p caller, role string) actor {
	c.t.Helper()
	a := actor{caller: p, id: fmt.Sprintf("%s-%s", role, p)}
	a.files = client.ClusterClient{Cert: c.local.TLS(a.id + ".pem"), Key: c.local.TLS(a.id + "-key.pem")}
	pair, err := c.Authority.Issue(transport.Request{Identity: transport.Identity{Kind: transport.KindMember, Name: a.id}})
	must(c.t, err)
	must(c.t, pair.Save(a.files.Cert, a.files.Key))
	file, path := c.local.File(), filepath.Join(c.dir, a.id+".json")
	file.Clients = map[string]*client.ClusterClient{"member": &a.files}
	must(c.t, os.WriteFile(path, localcluster.Encode(file), 0o600))
	a.env = []string{client.ClusterVariable + "=" + path}
	return a
}

// candidateTTL returns the TTL of a member's session that campaigns, or 0 if it has none.
func (c *cluster) candidateTTL(member string) time.Duration {
	c.t.Helper()
	var answer struct {
		Sessions []struct {
			MemberID string
			TTLMs    int64
			Stands   []object
		}
	}
	must(c.t, json.Unmarshal(c.get("/control/sessions?memberId="+member), &answer))
	for _, s := range answer.Sessions {
		if s.MemberID == member && len(s.Stands) > 0 {
			return time.Duration(s.TTLMs) * time.Millisecond
		}
	}
	return 0
}

// startWaiting starts a job of an actor, and waits until it campaigns or has exited. Its work succeeds.
func (c *cluster) startWaiting(a actor, job []string) *call {
	c.t.Helper()
	process := c.startCall(a.command(c, append(slices.Clone(job), "input")...))
	process.tell("succeed")
	harness.Await(c.t, patience, a.id+" campaigns", func() error {
		select {
		case <-process.Done():
			return nil
		case <-time.After(100 * time.Millisecond): // Dozens of scenarios ask at once.
		}
		if c.candidateTTL(a.id) > 0 {
			return nil
		}
		return fmt.Errorf("its output is %q", process.said())
	})
	return process
}

// startRunning starts a job of an actor, and waits until its work has begun. The work waits for [call.tell].
func (c *cluster) startRunning(a actor, job []string) *call {
	c.t.Helper()
	process := c.startCall(a.command(c, append(slices.Clone(job), "input")...))
	process.awaitLine("ran")
	return process
}

var errorName = regexp.MustCompile(`(?m)^error (\w+)$`)

// jobOutcome waits for a job's process, and says what a program or a script can tell about its call.
func (p *call) jobOutcome() string {
	p.t.Helper()
	code, said := p.awaitExit(), p.said()
	ending := fmt.Sprint("exit code ", code)
	if name := errorName.FindStringSubmatch(said); name != nil {
		ending += ", " + name[1]
	}
	switch runs := strings.Count("\n"+said, "\nran\n"); {
	case runs == 0 && code == 0:
		return "skipped as completed"
	case runs == 0:
		return "refused (" + ending + ")"
	case runs > 1:
		return fmt.Sprintf("ran %d times (%s)", runs, ending)
	case code != 0:
		return "failed (" + ending + ")"
	}
	return succeeded
}

const succeeded = "succeeded"

// jobOutcomes returns the outcome of each step, and whether the cluster lists a completed key for each success.
func (c *cluster) jobOutcomes(scenario, scope string, steps map[string]*call) outcomes {
	c.t.Helper()
	all, successes := outcomes{}, 0
	for step, process := range steps {
		outcome := process.jobOutcome()
		c.stepOutputs[scenario+"/"+step] = process.said()
		if all[scenario+"/"+step] = outcome; outcome == succeeded {
			successes++
		}
	}
	var answer struct {
		Jobs []struct{ CompletedKeys []string }
	}
	must(c.t, json.Unmarshal(c.get("/control/jobs?linearizable=true&scope="+scope), &answer))
	keys := 0
	for _, j := range answer.Jobs {
		keys += len(j.CompletedKeys)
	}
	all[scenario+"/completed-keys"] = "one for each success"
	if keys != successes {
		all[scenario+"/completed-keys"] = fmt.Sprintf("%d for %d successes", keys, successes)
	}
	return all
}

// overrun lets a run outlast its period of a second. Callers for two later periods wait behind it, and the caller
// for the last period is elected first.
func (c *cluster) overrun(p caller) outcomes {
	c.t.Helper()
	scope := "overrun/" + p.String()
	job := []string{"once-per", scope, "1"}
	delayed := c.newActor(p, "earlier")
	c.post("/control/members/"+delayed.id+"/cordon", object{})

	long := c.startRunning(c.newActor(p, "long"), job)
	c.awaitNextSecond()
	earlier := c.startWaiting(delayed, job)
	c.awaitNextSecond()
	later := c.startWaiting(c.newActor(p, "later"), job)
	long.tell("succeed")
	later.awaitExit()
	c.post("/control/members/"+delayed.id+"/uncordon", object{})
	return c.jobOutcomes("overrun", scope, map[string]*call{"long-run": long, "earlier-period": earlier, "later-period": later})
}

// awaitNextSecond waits until the period of a second has begun that no call so far can have counted for.
func (c *cluster) awaitNextSecond() {
	c.t.Helper()
	next := time.Now().Add(time.Second / 20).Truncate(time.Second).Add(time.Second)
	harness.Await(c.t, patience, "the next period begins", func() error {
		if left := time.Until(next); left > 0 {
			return fmt.Errorf("%v are left", left)
		}
		return nil
	})
}

// retry lets a run fail while another caller waits for the same key or period. A third caller comes afterwards.
func (c *cluster) retry(p caller, command, key string) outcomes {
	c.t.Helper()
	scenario := "failed-" + command
	scope := scenario + "/" + p.String()
	job, second := []string{command, scope, key}, c.newActor(p, "second-"+command)
	first := c.startRunning(c.newActor(p, "first-"+command), job)
	waiting := c.startWaiting(second, job)
	first.tell("fail")
	waiting.awaitExit()
	return c.jobOutcomes(scenario, scope, map[string]*call{"first": first, "waiting": waiting, "late": c.startWaiting(second, job)})
}

// jobScenarios runs every scenario with jobs.
func (c *cluster) jobScenarios(p caller) outcomes {
	c.t.Helper()
	c.stepOutputs = map[string]string{}
	all := c.overrun(p)
	maps.Copy(all, c.retry(p, "once", "v42"))
	maps.Copy(all, c.retry(p, "once-per", strconv.Itoa(int(century/time.Second))))
	return all
}

// safeTTL returns the shortest TTL that the node calls safe, or 0 if its release has no estimate.
func (c *cluster) safeTTL() time.Duration {
	c.t.Helper()
	var opened struct{ SafeTTL string }
	request := []byte(`{"requestId": "safe-ttl", "memberId": "caller", "ttl": "3000s"}`)
	must(c.t, json.Unmarshal(c.askAs(c.member, http.MethodPost, "/control/sessions", request), &opened))
	safe, err := time.ParseDuration(cmp.Or(opened.SafeTTL, "0s"))
	must(c.t, err)
	return safe
}

// status returns the outcome of omnirelay status.
func (c *cluster) status(s *source, flags ...string) string {
	c.t.Helper()
	cmd := exec.Command(s.program(c.t, "omnirelay"), append([]string{"status", "--timeout", harness.Within(patience).String()}, flags...)...)
	cmd.Env = c.environment()
	process := c.startCall(cmd)
	code := process.awaitExit()
	if code != 0 {
		c.t.Logf("status %v of %s printed:\n%s", flags, s.name, process.said())
	}
	return fmt.Sprint("exit code ", code)
}
