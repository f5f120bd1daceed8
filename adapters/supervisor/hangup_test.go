package supervisor

import (
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// A script may clean up on SIGHUP or SIGQUIT and exit with 0, half done. Another reloads, and goes on to its end.
func TestAJobThatExitsSoonAfterAHangupWasAskedToStop(t *testing.T) {
	const within = 10 * time.Second
	for name, c := range map[string]struct {
		job     Job
		signals []time.Duration
		exit    time.Duration
		stopped bool
	}{
		"at the limit":                {Job{Work: client.Job{Key: "k"}}, []time.Duration{time.Hour}, time.Hour + within, true},
		"after the limit":             {Job{Work: client.Job{Key: "k"}}, []time.Duration{time.Hour}, time.Hour + within + 1, false},
		"a reload, and then a hangup": {Job{Work: client.Job{Period: client.Period{Duration: time.Hour}}}, []time.Duration{time.Minute, time.Hour}, time.Hour + 1, true},
		"no signal, soon after boot":  {Job{Work: client.Job{Key: "k"}}, nil, 1, false},
		"a service":                   {Job{}, []time.Duration{time.Hour}, time.Hour + 1, false},
		"a lock":                      {Job{Work: client.Job{Scope: client.Scope{AsLock: true}}}, []time.Duration{time.Hour}, time.Hour + 1, false},
	} {
		for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGQUIT} {
			var now time.Duration
			c.job.StopWithin, c.job.boottime = within, func() int64 { return int64(now) }
			l := &leading{job: &c.job, child: &child{}}
			for _, now = range c.signals {
				l.pass(s)
			}
			now += time.Hour // this process may read the report late
			if l.heed(report{Ended: true, At: int64(c.exit)}); (l.interrupted == os.Signal(s)) != c.stopped {
				t.Errorf("%s, %v: interrupted by %v", name, s, l.interrupted)
			}
		}
	}
}
