//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
)

const (
	day = 24 * time.Hour
	// early is how long before a period begins a call of today's clients counts for that period.
	early = 5 * time.Second
)

// A job is one piece of work: a named key, or one period.
type job struct {
	Scope  string
	Key    string        `json:",omitempty"`
	Period time.Duration `json:",omitempty"`
	Asked  time.Time     // just before the first call
}

// ended reports whether the job's period is over or about to end, so that a call at the time now may mean other work.
func (j job) ended(now time.Time) bool {
	seconds := int64(j.Period / time.Second)
	return seconds > 0 && j.Asked.Unix()/seconds != now.Add(early).Unix()/seconds
}

// command returns the arguments of testdata/app that call the job. Its work fails unless result is "succeed".
func (j job) command(result string) []string {
	if j.Period > 0 {
		return []string{"once-per", j.Scope, strconv.Itoa(int(j.Period / time.Second)), result}
	}
	return []string{"once", j.Scope, j.Key, result}
}

// runJob calls a job, and reports whether the caller did the work.
func (c *cluster) runJob(p caller, j job, result string) (ran bool) {
	c.t.Helper()
	args := j.command(result)
	process := c.startCall(p.command(c, args...))
	code, said := process.awaitExit(), process.said()
	ran = slices.Contains(strings.Split(said, "\n"), "ran")
	if failed := ran && result != "succeed"; (code != 0) != failed {
		c.t.Fatalf("%s %v exited with code %d:\n%s", p, args, code, said)
	}
	return ran
}

// runJobs calls jobs that succeed, and reports for each whether the caller did the work. The SDK needs only one process for all.
func (c *cluster) runJobs(p caller, jobs []job) (ran []bool) {
	c.t.Helper()
	if p.language != goSDK || len(jobs) == 0 {
		for _, j := range jobs {
			ran = append(ran, c.runJob(p, j, "succeed"))
		}
		return ran
	}
	var args []string
	for _, j := range jobs {
		args = append(args, j.command("succeed")...)
	}
	process := c.startCall(p.command(c, args...))
	c.wantCode(0, process)
	worked := false
	for _, line := range strings.Split(process.said(), "\n") {
		if worked = worked || line == "ran"; line == "returned" {
			ran, worked = append(ran, worked), false
		}
	}
	if len(ran) != len(jobs) {
		c.t.Fatalf("%s returned from %d of %d jobs:\n%s", p, len(ran), len(jobs), process.said())
	}
	return ran
}

// wantRun calls a job and checks that the caller does the work.
func (c *cluster) wantRun(p caller, j job, result string) job {
	c.t.Helper()
	j.Asked = time.Now().UTC()
	if !c.runJob(p, j, result) {
		c.t.Fatalf("%s did not run %+v, which has never succeeded", p, j)
	}
	return j
}

// completeJobs lets each caller complete a named key, a day and an hour, in new scopes below prefix.
func (c *cluster) completeJobs(prefix string, callers []caller) (done []job) {
	c.t.Helper()
	for _, p := range callers {
		scope := fmt.Sprintf("%s/%s/", prefix, p)
		for _, j := range []job{
			{Scope: scope + "named", Key: "v42"}, {Scope: scope + "daily", Period: day}, {Scope: scope + "hourly", Period: time.Hour},
		} {
			done = append(done, c.wantRun(p, j, "succeed"))
		}
	}
	return done
}

// repeated calls each job with each caller, and describes the calls that did the work again.
func (c *cluster) repeated(done []job, callers []caller) (repeats []string) {
	c.t.Helper()
	for _, p := range callers {
		for i, ran := range c.runJobs(p, done) {
			if ran && !done[i].ended(time.Now()) {
				repeats = append(repeats, fmt.Sprintf("%s ran %s again", p, done[i].Scope))
			}
		}
	}
	return repeats
}

func (c *cluster) wantDone(done []job, callers []caller) {
	c.t.Helper()
	wantLines(c.t, c.repeated(done, callers))
}

// TestJobsCountAcrossReleases runs the clients of the last release and today's clients against today's node. Work that a
// client of one side has completed must count as done for the other side, and failed work must not.
func TestJobsCountAcrossReleases(t *testing.T) {
	t.Parallel()
	for name, sides := range map[string][2]*source{"old client first": {released, today}, "new client first": {today, released}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			jobsCountAcross(t, sides[0], sides[1])
		})
	}
}

// jobsCountAcross checks the jobs of each language with the other side's SDK, CLI and client of that language. All
// languages check the jobs of the SDK.
func jobsCountAcross(t *testing.T, first, second *source) {
	c := newCluster(t, 1, localcluster.Settings{Leadership: longLeases})
	c.start(today)
	c.awaitProtocol(c.Nodes[0], protocolOf(t, today))
	readers := map[language][]language{
		goSDK: languages, meshRun: {goSDK, meshRun},
		pythonPackage: {goSDK, meshRun, pythonPackage}, nodePackage: {goSDK, meshRun, nodePackage},
	}
	for _, p := range first.callers(languages...) {
		c.wantDone(c.completeJobs("done", []caller{p}), second.callers(readers[p.language]...))
		failed := c.wantRun(p, job{Scope: "failed/" + p.String(), Key: "v42"}, "fail")
		c.wantRun(caller{source: second, language: p.language}, failed, "succeed")
	}
	wantValidTrail(t, c.AwaitTrail(patience))
}

// TestJobCheckFindsRepeats erases the history of a job by retiring its scope.
func TestJobCheckFindsRepeats(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, localcluster.Settings{Leadership: longLeases})
	c.start(today)
	c.awaitProtocol(c.Nodes[0], protocolOf(t, today))
	for _, p := range today.callers(languages...) {
		done := c.wantRun(p, job{Scope: "erased/" + p.String(), Key: "v42"}, "succeed")
		c.post("/control/scopes/retire", object{"scopes": []string{done.Scope}})
		wantLines(t, c.repeated([]job{done, done}, []caller{p}), fmt.Sprintf("%s ran %s again", p, done.Scope))
	}
	hourly := job{Period: time.Hour, Asked: time.Unix(3600, 0)}
	if hourly.ended(time.Unix(7194, 0)) || !hourly.ended(time.Unix(7195, 0)) {
		t.Error("a repeat must be excused exactly from when a call can count for the next period")
	}
}

// jobs returns every job with its completed keys.
func (c *cluster) jobs() (all []object) {
	c.t.Helper()
	read := func(query string) []object {
		var answer struct{ Jobs []object }
		must(c.t, json.Unmarshal(c.get("/control/jobs?linearizable=true"+query), &answer))
		return answer.Jobs
	}
	for _, listed := range read("") {
		all = append(all, read(fmt.Sprint("&scope=", listed["scope"]))...)
	}
	return withoutProblems(all)
}

// withoutProblems removes the field of each job that depends on the time of the request.
func withoutProblems(jobs []object) []object {
	for _, j := range jobs {
		delete(j, "problems")
	}
	return jobs
}
