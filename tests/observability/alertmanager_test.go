//go:build setup

package observability_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// A real Alertmanager with the shipped configuration gets the alerts of several clusters, and forms one group for each outage.
func TestAlertmanagerPagesOnceForEachOutage(t *testing.T) {
	firing := map[string]string{
		"one-set":     "ShardsNotServed:set:a LoadingSlow:set:a ScopesUnled ShardsNotOpen ShardsLackRoom ElectionWindowMissed ElectionsSlow",
		"three":       "ShardsNotServed:set:a ShardsNotServed:set:b ScopeNotServed:scope:c ScopesUnled",
		"slow":        "LoadingSlow:set:a ShardsNotOpen",
		"no-majority": "NoRegistrar NodeDown:instance:a NodeDown:instance:b NodeNotReady KeepalivesUnanswered:instance:c",
		"no-store":    "NoRegistrar StoreSilent:instance:a StoreSilent:instance:b NodeNotReady",
		"one-voter":   "VoterLost:peer:a NodeDown:instance:a NodeNotReady",
		"old-nodes":   "ScopesUnled",
		"restarted":   "ScopesUnled:named:true", // the alert that names the outage is sent again later
		"unrelated":   "MoreNotServed StoreSilent:instance:a CAExpiresImminently SplitBrain",
	}
	want := map[string]int{
		"one-set pager": 1, "three pager": 3, "slow tickets": 1, "no-majority pager": 1, "no-store pager": 1, "one-voter tickets": 1, "old-nodes pager": 1,
		"unrelated pager": 4, "restarted tickets": 1,
	}
	var alerts []map[string]any
	shipped := shippedAlerts(t)
	for job, names := range firing {
		for name := range strings.FieldsSeq(names) {
			parts := strings.Split(name, ":")
			labels := map[string]string{"job": job, "alertname": shipped[parts[0]].Alert, "severity": shipped[parts[0]].Labels["severity"]}
			if len(parts) == 3 {
				labels[parts[1]] = parts[2]
			}
			alerts = append(alerts, map[string]any{"labels": labels})
		}
	}
	body, err := json.Marshal(alerts)
	must(t, err)
	api := startAlertmanager(t)
	answer, err := http.Post(api, "application/json", bytes.NewReader(body))
	must(t, err)
	answer.Body.Close()
	harness.Await(t, 5*time.Second, "one group for each outage", func() error {
		if got := notifiedGroups(t, api); !maps.Equal(got, want) {
			return fmt.Errorf("got the groups %v, want %v", got, want)
		}
		return nil
	})
}

// startAlertmanager returns the URL of its alerts.
func startAlertmanager(t *testing.T) (api string) {
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	must(t, err)
	defer log.Close()
	cmd := exec.Command("prometheus-alertmanager", "--config.file="+filepath.Join(docs, "prometheus", "alertmanager.yml"),
		"--storage.path="+dir, "--web.listen-address=127.0.0.1:0", "--cluster.listen-address=")
	cmd.Stdout, cmd.Stderr = log, log
	harness.Start(t, cmd)
	harness.Await(t, 5*time.Second, "Alertmanager listening", func() error {
		text := contents(t, log.Name())
		at := regexp.MustCompile(`msg="Listening on" address=(\S+)`).FindSubmatch(text)
		if at == nil {
			return fmt.Errorf("its log: %s", text)
		}
		api = "http://" + string(at[1]) + "/api/v2/alerts"
		return nil
	})
	return api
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
