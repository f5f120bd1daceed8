//go:build setup

package swarm

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/tests/internal/alertmanager"
)

// A host with many services dies, workers die within 30 s, and a service dies later. A real Alertmanager gets the alerts of each
// page that the drill has predicted, and must send them as one notification.
func TestAlertmanagerSendsThePagesOfDrills(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			var pages []page
			synctest.Test(t, func(t *testing.T) { pages = pagesOfThreeDeaths(t, rand.New(rand.NewPCG(seed, 1))) })
			if n := len(pages); n < 2 || n > 3 || len(pages[n-1].new) != 1 || len(pages[n-1].firing) != 14 {
				t.Fatalf("want one or two pages for 13 outages, and another for the later one, but got %v", pages)
			}
			replayPages(t, pages)
		})
	}
}

func pagesOfThreeDeaths(t *testing.T, r *rand.Rand) (pages []page) {
	d := newDrill(t, drillPlan{mix{ttl: 10 * time.Second}, oneOf(r, 5*time.Second, 15*time.Second, time.Minute), 20}, r)
	d.play(r, func() {
		time.Sleep(within(r, 15*time.Second, time.Minute))
		victims := []*app{d.apps[4], d.apps[0], d.apps[3]}
		for i, pause := range []time.Duration{upTo(r, together), 3 * time.Minute, 3 * time.Minute} {
			victims[i].killAll()
			time.Sleep(pause)
		}
	})
	d.with(func() {
		d.judgePages()
		d.report()
		pages = d.pages()
	})
	return pages
}

func replayPages(t *testing.T, pages []page) {
	type alerts []struct {
		Labels labelSet `json:"labels"`
	}
	got := make(chan alerts, 100)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var notification struct{ Alerts alerts }
		if err := json.NewDecoder(r.Body).Decode(&notification); err != nil {
			t.Error(err)
		}
		got <- notification.Alerts
	}))
	t.Cleanup(receiver.Close)
	api := alertmanager.Start(t, alertmanagerFile(), fmt.Sprintf("webhook_configs: [{url: %q}]", receiver.URL))
	for _, p := range pages {
		sent := make(alerts, len(p.firing))
		for i, labels := range p.firing {
			sent[i].Labels = labels
		}
		answer, err := http.Post(api, "application/json", bytes.NewReader(must(json.Marshal(sent))))
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		select {
		case notified := <-got:
			for _, a := range notified {
				p.firing = slices.DeleteFunc(slices.Clone(p.firing), func(labels labelSet) bool { return maps.Equal(labels, a.Labels) })
			}
			if len(p.firing) > 0 {
				t.Fatalf("the page at %v lacks %v", p.at, p.firing)
			}
		case <-time.After(time.Minute):
			t.Fatalf("the page at %v was not sent", p.at)
		}
	}
}
