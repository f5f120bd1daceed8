//go:build setup

// Package guards_test holds every HTTP guard to the rules of docs/build/fencing.md, behind real servers.
//
// The applications are app_test.go, clients/python/tests/guarded and clients/node/test/programs/guarded.mjs. Each serves
// POST /STYLE/ACTION/SCOPE, where STYLE is the kind of handler, and appends its effects to the file SCOPE.log. It records
// "entered FENCE" before it reads the body. A write records "begun FENCE", waits while the file SCOPE.holdFENCE exists, and
// records "wrote FENCE". The actions are:
//
//	write          writes, and then answers
//	late           begins or ends its answer, and then writes
//	timeout        writes, while middleware around the guard cancels the request or answers in its place
//	inner-timeout  the same with middleware inside the guard
//	impatient      writes in a thread, and stops waiting for it
//	remote         awaits a write that cancellation does not stop
//	expired        writes with a context that has already ended
//	fail           throws an error
//	large          answers with 16 MiB
//	flood, stream  answer without end, quickly or slowly
//	idle           begins its answer, and waits until it is told to stop
package guards_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

type rule struct {
	name, action string
	check        func(c trial, action string)
	across       bool // it is also checked with the successor in another process
}

var commonActions = []string{"write", "late", "fail", "large", "flood", "stream"}

var rules = []rule{
	{"refusals", "write", refusesBadHeaders, false},

	{"lasts/disconnect", "write", lastsUntilTheWorkHasEnded, true},
	{"lasts/disconnect-in-remote-call", "remote", lastsUntilTheWorkHasEnded, false},
	{"lasts/early-answer", "late", lastsUntilTheWorkHasEnded, false},
	{"lasts/timeout", "timeout", lastsUntilTheWorkHasEnded, false},
	{"lasts/inner-timeout", "inner-timeout", lastsUntilTheWorkHasEnded, false},
	{"lasts/timeout-in-handler", "impatient", lastsUntilTheWorkHasEnded, false},

	{"ends/failure", "fail", endsWithTheHandler, false},
	{"ends/client-leaves-stream", "stream", endsWithTheHandler, false},
	{"ends/client-leaves-while-waiting", "write", endsIfTheClientLeavesWhileWaiting, false},

	{"no-blocking/half-body", "write", halfABodyDoesNotBlock(halfBody, "body"), true},
	{"no-blocking/half-chunked-body", "write", halfABodyDoesNotBlock(halfChunked, "0\r\n\r\n"), false},
	{"no-blocking/half-body-after-timeout", "expired", halfABodyDoesNotBlock(halfBody, "body"), false},
	{"no-blocking/unread-response", "large", aResponseDoesNotBlock, false},
	{"no-blocking/unread-stream", "flood", aResponseDoesNotBlock, true},
	{"no-blocking/endless-stream", "stream", aResponseDoesNotBlock, false},
	{"no-blocking/idle-stream", "idle", aResponseDoesNotBlock, false},

	{"truncated/body", "write", aTruncatedBodyIsAnError(halfBody), false},
	{"truncated/chunked-body", "write", aTruncatedBodyIsAnError(halfChunked), false},
}

// The checks mostly wait, so they run side by side whatever -parallel says.
func TestEveryGuardObeysEveryRule(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	defer all.Wait()
	for _, target := range targets(t) {
		all.Go(func() { t.Run(target.name, target.test) })
	}
}

func (g target) test(t *testing.T) {
	command, dir := g.command(t), shortTempDir(t)
	first := start(t, command, dir)
	second := first
	if !g.alone {
		second = start(t, command, dir)
	}
	// All servers start at once, which can take longer than a check waits.
	for _, s := range []server{first, second} {
		receive(newTrial(t, s, s, "plain").send(s, "write", wholeBody))
	}
	var all sync.WaitGroup
	lanes := make(chan struct{}, g.lanes)
	try := func(name string, r rule, style string, second server) {
		lanes <- struct{}{}
		all.Go(func() {
			defer func() { <-lanes }()
			t.Run(name, func(t *testing.T) { r.check(newTrial(t, first, second, style), r.action) })
		})
	}
	for _, style := range g.styles {
		for _, r := range rules {
			if slices.Contains(commonActions, r.action) || slices.Contains(g.extra, style+"/"+r.action) {
				try(r.name+"/"+style, r, style, first)
			}
			if r.across && !g.alone && style == "plain" {
				try(r.name+"/two-processes", r, style, second)
			}
		}
	}
	all.Wait()

	t.Run("marks/crash", func(t *testing.T) {
		c := newTrial(t, first, second, "plain")
		c.begin("write", wholeBody, "begun")
		if first.kill(); g.alone {
			second = start(t, command, dir)
		}
		c.expect(http.StatusConflict, second, 6)
		c.expect(http.StatusOK, second, 8)
		c.expectWrites("wrote 8")
	})
}

// During a rolling restart, workers of two releases share one directory. Only the Python guard reads its marks in a new way.
func TestPythonGuardsOfTwoReleasesShareTheirMarks(t *testing.T) {
	t.Parallel()
	tree, dir := t.TempDir(), t.TempDir()
	commit := run(t, "awk", `$1 == "0.4" { print $2 }`, "tests/compat/releases.txt")
	run(t, "git", "archive", "-o", tree+"/0.4.tar", commit, "clients/python/src")
	run(t, "tar", "-xf", tree+"/0.4.tar", "-C", tree)
	const words = gunicorn + " --threads 4"
	old, current := start(t, pythonCommand(t, tree, words), dir), start(t, pythonCommand(t, root, words), dir)
	lastsUntilTheWorkHasEnded(newTrial(t, old, current, "plain"), "write")
	lastsUntilTheWorkHasEnded(newTrial(t, current, old, "plain"), "write")
	halfABodyDoesNotBlock(halfBody, "body")(newTrial(t, current, old, "plain"), "write")
}

func refusesBadHeaders(c trial, action string) {
	c.expect(http.StatusOK, c.first, 7)
	type problem struct {
		Status          int
		Code, Scope     string
		Fence, Required int
	}
	missing, invalid := problem{Status: 428, Code: "authority-missing"}, problem{Status: 400, Code: "authority-invalid"}
	cases := map[string]problem{
		c.under(6): {409, "stale-token", c.scope, 6, 7},
		"":         missing, "Leadership-Fence: 9\r\n": missing, c.under(""): missing,
		strings.Replace(c.under(9), c.scope, "other", 1): {Status: 403, Code: "scope-mismatch"},
		strings.Replace(c.under(9), c.scope, "a b", 1):   invalid,
		c.under(9) + "Leadership-Fence: 9\r\n":           invalid,
		c.under(9) + "Leadership-Term: x\r\n":            invalid,
		c.under(9) + "Leadership-Leader: a b\r\n":        invalid,
	}
	for _, fence := range []any{0, -9, "09", "+9", "9.0", "1e3", 1 << 53} {
		cases[c.under(fence)] = invalid
	}
	for headers, want := range cases {
		var got problem
		a := receive(c.send(c.first, action, headers+"Content-Length: 0\r\n\r\n"))
		err := json.Unmarshal(a.body, &got)
		if err != nil || got != want || a.status != want.Status || a.header.Get("Content-Type") != "application/problem+json" {
			c.Errorf("%q got %d %v %s, want %+v", headers, a.status, a.header, a.body, want)
		}
	}
	c.expect(http.StatusOK, c.first, 7) // no refusal has raised the mark
	c.expectWrites("wrote 7", "wrote 7")
}

func lastsUntilTheWorkHasEnded(c trial, action string) {
	conn := c.begin(action, wholeBody, "begun")
	if action != "write" && action != "remote" {
		_, err := conn.Read(make([]byte, 1)) // the early answer
		check(c.T, err)
	}
	check(c.T, conn.Close())
	// This outlasts the second after which a guard closes the connection. A slow machine can only hide a fault.
	for start := time.Now(); time.Since(start) < 1300*time.Millisecond; {
		if a := c.write(c.second, 8); a.status != http.StatusServiceUnavailable || a.header.Get("Retry-After") != "1" {
			c.Fatalf("the successor got %d %v while the former leader was writing", a.status, a.header)
		}
	}
	c.expect(http.StatusConflict, c.first, 7)
	c.release()
	c.expect(http.StatusOK, c.second, 8)
	c.expectWrites("wrote 7", "wrote 8")
}

func endsWithTheHandler(c trial, action string) {
	conn := c.begin(action, wholeBody, "entered")
	_, _ = conn.Read(make([]byte, 1)) // a failure may close the connection
	check(c.T, conn.Close())
	c.expect(http.StatusOK, c.second, 8)
}

func endsIfTheClientLeavesWhileWaiting(c trial, action string) {
	c.begin(action, wholeBody, "begun")
	waiting := c.send(c.second, action, c.under(8)+"\r\n") // an unread body would hide the disconnect from some servers
	poll.Until(c, "the mark to rise", func() bool {
		var refusal struct{ Required int }
		return json.Unmarshal(c.write(c.first, 6).body, &refusal) == nil && refusal.Required == 8
	})
	check(c.T, waiting.Close())
	c.release()
	c.expect(http.StatusOK, c.second, 9)
}

func halfABodyDoesNotBlock(half, rest string) func(trial, string) {
	return func(c trial, action string) {
		conn := c.begin(action, half, "entered")
		c.expect(http.StatusOK, c.second, 8)
		_, _ = io.WriteString(conn, rest) // the guard may have closed the connection
		if a := receive(conn); a.status != 0 && a.status != http.StatusConflict {
			c.Errorf("the former leader got %d, want 409 or a closed connection", a.status)
		}
		c.expectWrites("wrote 8")
	}
}

// The client reads nothing, which stops a slow stream only after hours.
func aResponseDoesNotBlock(c trial, action string) {
	conn := c.begin(action, wholeBody, "entered")
	_, err := conn.Read(make([]byte, 1))
	check(c.T, err)
	c.expect(http.StatusOK, c.second, 8)
}

func aTruncatedBodyIsAnError(half string) func(trial, string) {
	return func(c trial, action string) {
		conn := c.begin(action, half, "entered")
		check(c.T, conn.CloseWrite())
		receive(conn)
		c.expect(http.StatusOK, c.second, 8)
		c.expectWrites("wrote 8")
	}
}
