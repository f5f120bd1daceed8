package main

import (
	"context"
	"fmt"
	"os/exec"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// starts measures what the size of a registry adds to a start of mesh run, which reads all of it.
func (d *directBench) starts() {
	url, recorded := d.newURL(), 0
	must(d.command(url, "true").Run())
	for _, jobs := range []int{0, d.size(5_000, 500), d.size(50_000, 5_000)} {
		if jobs > 0 {
			recordJobs(url, recorded, jobs)
		}
		recorded = jobs
		f := figure{What: "CPU of a start that skips a job", Unit: "ms", By: "recorded jobs", At: float64(jobs)}
		for range d.times(20, 5) {
			skip := d.command(url, "false")
			must(skip.Run())
			d.report.add(d.system.name, f, ms(skip.ProcessState.UserTime()+skip.ProcessState.SystemTime()))
		}
	}
}

// command runs a job, or skips it if it is done.
func (d *directBench) command(url, program string) *exec.Cmd {
	args := d.meshRun(url, "--once", "key", "--", program)
	return exec.Command(args[0], args[1:]...)
}

// recordJobs completes one key in each of many scopes. Most are only marked as done, which leaves no scope, like a job that
// ran over an hour ago. The last ones run one at a time, so that the end of the log is that of ordinary use.
func recordJobs(url string, from, to int) {
	const run, snapshotPause = 100, 5 * time.Second
	ctx, c := context.Background(), openCopy(url)
	defer c.Close()
	scope := func(i int) string { return fmt.Sprintf("job/%06d", i) }
	each(to-run-from, 64, func(i int) {
		value(controlpb.NewLeadershipJobKeyServiceClient(c).CompleteKey(ctx, &controlpb.CompleteKeyRequest{Scope: scope(from + i), Key: "key"}))
	})
	time.Sleep(snapshotPause)
	for i := to - run; i < to; i++ {
		value(c.Once(ctx, client.Scope{ID: scope(i)}, "key", func(context.Context, client.Token) error { return nil }))
	}
	var listed int
	for request := new(controlpb.ListJobsRequest); ; {
		page := value(controlpb.NewLeadershipJobServiceClient(c).ListJobs(ctx, request))
		listed += len(page.GetJobs())
		if request.After = page.GetNext(); request.After == "" {
			break
		}
	}
	if listed < to {
		must(fmt.Errorf("the registry keeps only %d of %d jobs", listed, to))
	}
}
