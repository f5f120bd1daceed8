package conform_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"time"
)

// runJob is the HTTP member's call of a job.
func (m *httpMember) runJob() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for call, next := rand.Text(), "take"; next != "stop" || m.bug == "ignores stop"; m.sleep(m.ttl / 20) {
		if m.bug == "changes its call id" {
			call = rand.Text()
		}
		answer := m.take(call, next == "watch" && m.bug != "never watches")
		switch next = answer.Next; {
		case answer.Session.Session != 0:
			m.adopt(answer.Session.reply)
			next = m.useSession(answer, must(time.ParseDuration(answer.Session.KeepaliveInterval)))
		case m.bug == "campaigns while watching":
			m.open()
		}
	}
}

type takeReply struct {
	Next       string
	FenceToken uint64
	Session    struct {
		reply
		TTL, KeepaliveInterval string
	}
}

func (m *httpMember) take(call string, watches bool) (answer takeReply) {
	request := object{"requestId": rand.Text(), "callId": call, "scope": m.scope, "key": m.key,
		"open": object{"memberId": "member-1", "ttl": fmt.Sprintf("%.3fs", m.ttl.Seconds())}}
	if watches {
		request["wait"] = "0.020s"
	}
	for status := 0; status != http.StatusOK; {
		if status = m.send("/control/jobs/take", request, &answer); m.bug == "takes under new ids" {
			request["requestId"] = rand.Text()
		}
	}
	return answer
}

// useSession runs the job if it can, and returns the next step.
func (m *httpMember) useSession(taken takeReply, interval time.Duration) (next string) {
	if m.bug == "renews by the long TTL" {
		interval = must(time.ParseDuration(taken.Session.TTL)) / 5
	}
	if m.bug != "keeps a lost session" {
		defer m.insist("close", object{})
	}
	if m.bug == "works at once" {
		m.say("start", taken.FenceToken)
	}
	for !m.ended && !m.renew() {
		m.sleep(0)
	}
	if m.bug == "trusts the take" {
		m.granted = taken.FenceToken
	}
	fence := m.granted
	if fence == 0 || !m.leased() {
		return "take"
	}
	if taken.Next != "run" && m.bug != "omits BeginRun" {
		if m.insist("begin", object{"scope": m.scope, "key": m.key, "fenceToken": fence}).Completed && m.bug != "ignores completed" {
			return "stop"
		}
	}
	m.say("start", fence)
	for m.working = fence; m.working != 0; m.sleep(interval) {
		m.renew()
	}
	m.report(fence)
	return "stop"
}

func (m *httpMember) report(fence uint64) {
	if m.bug != "omits its result" {
		m.insist("resign", object{"finished": []object{{"scope": m.scope, "fenceToken": fence, "succeeded": true}}})
	}
}

// insist repeats a request of the session until a node answers.
func (m *httpMember) insist(verb string, body object) reply {
	for body["requestId"] = rand.Text(); ; {
		answer, status := m.post(fmt.Sprint("/", m.session, "/", verb), body)
		if status != 0 && status != http.StatusServiceUnavailable || m.bug == "reports once" {
			return answer
		}
	}
}

func (m *httpMember) sleep(d time.Duration) {
	m.mu.Unlock()
	defer m.mu.Lock()
	time.Sleep(d)
}
