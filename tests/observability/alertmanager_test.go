//go:build setup

package observability_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/tests/internal/alertmanager"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A real Alertmanager with the shipped configuration gets the alerts of several clusters, and forms one group for each outage.
func TestAlertmanagerPagesOnceForEachOutage(t *testing.T) {
	firing := map[string]string{
		"one-set":     "ShardsNotServed:subject:a Trouble:subject:a:code:leaders-failing ElectionWindowMissed",
		"three":       "ShardsNotServed:set:a ShardsNotServed:set:b ScopeNotServed:scope:c ScopeNotServed",
		"slow":        "LoadingSlow:set:a LoadingSlow:set:b",
		"no-majority": "NoRegistrar NodeDown:instance:a NodeDown:instance:b NodeNotReady",
		"no-store":    "NoRegistrar StoreSilent:instance:a StoreSilent:instance:b NodeNotReady",
		"one-voter":   "VoterLost:peer:a NodeDown:instance:a NodeNotReady",
		"unrelated":   "ScopeNotServed StoreSilent:instance:a Trouble:severity:critical:code:ca-expires SplitBrain",
	}
	want := map[string]int{
		"one-set pager": 1, "three pager": 1, "slow tickets": 1, "no-majority pager": 1, "no-store pager": 1, "one-voter tickets": 1,
		"unrelated pager": 4,
	}
	var alerts []map[string]any
	shipped := shippedAlerts(t)
	for job, names := range firing {
		for name := range strings.FieldsSeq(names) {
			parts := strings.Split(name, ":")
			labels := map[string]string{"job": job, "alertname": "Leadership" + parts[0], "severity": cmp.Or(shipped[parts[0]].Labels["severity"], "warning")}
			for pair := range slices.Chunk(parts[1:], 2) {
				labels[pair[0]] = pair[1]
			}
			alerts = append(alerts, map[string]any{"labels": labels})
		}
	}
	api := alertmanager.Start(t, alertmanagerFile, "")
	postAlerts(t, api, alerts)
	harness.Await(t, 5*time.Second, "one group for each outage", func() error {
		if got := notifiedGroups(t, api); !maps.Equal(got, want) {
			return fmt.Errorf("got the groups %v, want %v", got, want)
		}
		return nil
	})
}

func TestAPageHasTheCountAndTheFirstNames(t *testing.T) {
	titles := make(chan string, 10)
	chat := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var message struct{ Attachments []struct{ Title string } }
		if err := json.NewDecoder(r.Body).Decode(&message); err != nil || len(message.Attachments) != 1 {
			t.Errorf("got the message %v and the error %v", message, err)
			return
		}
		titles <- message.Attachments[0].Title
		fmt.Fprint(w, "ok")
	}))
	t.Cleanup(chat.Close)
	api := alertmanager.Start(t, alertmanagerFile, fmt.Sprintf(`slack_configs: [{api_url: %q, title: '{{ template "leadership.title" . }}'}]`, chat.URL))
	var alerts []map[string]any
	for i := range 1000 {
		scope := fmt.Sprintf("t/%03d", i)
		alerts = append(alerts, map[string]any{
			"labels":      map[string]string{"job": "leadership", "alertname": "LeadershipScopeNotServed", "severity": "critical", "scope": scope},
			"annotations": map[string]string{"summary": scope + " is not served"},
		})
	}
	postAlerts(t, api, alerts)
	const want = "leadership: 1000 firing; t/000 is not served; t/001 is not served; t/002 is not served; ..."
	var got []string
	poll.UntilNil(t, "the page", func() error {
		for len(titles) > 0 {
			got = append(got, <-titles)
		}
		if !slices.Contains(got, want) {
			return fmt.Errorf("got the titles %q", got)
		}
		return nil
	})
}

var alertmanagerFile = filepath.Join(docs, "prometheus", "alertmanager.yml")

func postAlerts(t *testing.T, api string, alerts []map[string]any) {
	body, err := json.Marshal(alerts)
	must(t, err)
	answer, err := http.Post(api, "application/json", bytes.NewReader(body))
	must(t, err)
	answer.Body.Close()
}

// notifiedGroups counts the groups with an alert that is not inhibited, by job and receiver. Each is one notification.
func notifiedGroups(t *testing.T, api string) map[string]int {
	answer, err := http.Get(api + "/groups?inhibited=false")
	must(t, err)
	defer answer.Body.Close()
	var groups []struct {
		Labels   struct{ Job string }
		Receiver struct{ Name string }
	}
	must(t, json.NewDecoder(answer.Body).Decode(&groups))
	counts := map[string]int{}
	for _, g := range groups {
		counts[g.Labels.Job+" "+g.Receiver.Name]++
	}
	return counts
}
