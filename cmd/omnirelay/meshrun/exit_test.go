package meshrun

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/supervisor"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/leadershiptest"
)

func TestAKeyWithoutAttemptsIsNamedInTheRemedy(t *testing.T) {
	for want, job := range map[string]client.Job{
		"v1":                                  {Key: "v1"},
		"-- -1":                               {Key: "-1"},
		"--schedule 24h 2000-01-01T00:00:00Z": {Period: client.Period{Duration: 24 * time.Hour}},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := leadershiptest.Start(t, leadershiptest.Options{}).Member(client.Options{MemberID: "a"})
			job.Scope.ID, job.Attempts = "backup", 1
			if ran, err := c.RunJob(t.Context(), job, func(context.Context, client.Token) error { return errors.New("disk full") }); !ran {
				t.Fatal(err)
			}
			r := &Run{Job: job, Note: func(string) {}, Hint: shellword.Join}
			err := r.Supervise(t.Context(), c, supervisor.Command{}, nil, nil)
			if err == nil || !strings.HasSuffix(err.Error(), "jobs forget --scope backup "+want) {
				t.Errorf("got %v, want a command that ends with %s", err, want)
			}
		})
	}
}

func TestAnUntrustedCAIsNamedInTheAdvice(t *testing.T) {
	r := &Run{Hint: func(...string) string { return "status" }}
	err := r.notElected(client.Waiting{Obstacle: client.Unreachable, Detail: "no node serves this process: remote error: tls: unknown certificate authority"})
	if exit, ok := errors.AsType[*Exit](err); !ok || exit.Code != ExitUnavailable || !strings.HasSuffix(err.Error(), UnknownCAAdvice) {
		t.Errorf("got %v, want exit code %d and advice about the CA", err, ExitUnavailable)
	}
}
