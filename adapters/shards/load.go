package shards

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/network/webproxy"
)

// maxReport is the size limit of a load report in bytes. It leaves room for [Max] shards.
const maxReport = 2 << 20

// loadReport is the answer of [Set.LoadHandler]. The totals only rise, so reading them changes nothing.
type loadReport struct {
	Name    string         `json:"name"`
	Totals  map[int]uint64 `json:"totals"`            // by shard, since the process started; zeros are left out
	Opening []int          `json:"opening,omitempty"` // the shards whose latest Gained is running or has failed
	Closing []int          `json:"closing,omitempty"` // the shards whose Lost is running
	Work    map[int]work   `json:"work,omitempty"`    // like Totals
}

// work is what the calls for a shard have amounted to.
type work struct {
	Calls   uint64  `json:"calls"`
	Seconds float64 `json:"seconds"`
}

// admits reports whether a shard could take calls, if the worker owned it.
func (r *loadReport) admits(shard int) bool {
	_, closing := slices.BinarySearch(r.Closing, shard)
	return !r.opens(shard) && !closing
}

func (r *loadReport) opens(shard int) bool {
	_, opening := slices.BinarySearch(r.Opening, shard)
	return opening
}

func (r *loadReport) allWork() (sum work) {
	for _, w := range r.Work {
		sum.Calls, sum.Seconds = sum.Calls+w.Calls, sum.Seconds+w.Seconds
	}
	return sum
}

// meter measures the calls for one shard. It includes the running ones, or a worker that hangs would look idle.
type meter struct {
	mu      sync.Mutex
	work    work
	running int
	at      time.Time
}

// add counts a call that begins (1) or ends (-1), or none (0), and returns the work so far.
func (m *meter) add(calls int) work {
	m.mu.Lock()
	defer m.mu.Unlock()
	if calls == 0 && m.running == 0 { // a report reads thousands of idle shards
		return m.work
	}
	now := time.Now()
	m.work.Seconds += float64(m.running) * now.Sub(m.at).Seconds()
	m.work.Calls += uint64(max(calls, 0))
	m.running, m.at = m.running+calls, now
	return m.work
}

// AddLoad records that this process has done work for a key. Choose the unit so that a typical request costs about 1.
//
// Unless a worker of the service calls AddLoad, the load is the time spent in [Set.Handler] and [Set.Do]. Call it if that time
// misleads, as with long polls or work in the background.
func (s *Set) AddLoad(key string, cost uint32) { s.totals[s.Of(key)].Add(uint64(cost)) }

// LoadHandler reports the load of each shard to a [Coordinator]. Serve it at [client.Options.Address], outside
// [Set.Handler]. It does not authenticate callers, and reveals only numbers for each shard.
func (s *Set) LoadHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		report := loadReport{Name: s.name, Totals: map[int]uint64{}, Work: map[int]work{}}
		for shard := range s.totals {
			if total := s.totals[shard].Load(); total > 0 {
				report.Totals[shard] = total
			}
			if w := s.meters[shard].add(0); w.Calls > 0 {
				report.Work[shard] = w
			}
			if s.opening[shard].Load() {
				report.Opening = append(report.Opening, shard)
			}
			if s.closing[shard].Load() {
				report.Closing = append(report.Closing, shard)
			}
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(report) // the coordinator notices an incomplete answer
	})
}

// readReport fetches the report of a worker.
func (s *Set) readReport(ctx context.Context, web *http.Client, url string) (*loadReport, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	direct := *web
	direct.Transport = webproxy.Transport(web.Transport)
	answer, err := direct.Do(request.WithContext(webproxy.ToPeer(ctx, request.URL.Host)))
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	var report loadReport
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxReport)).Decode(&report); err != nil || report.Name != s.name {
		return nil, fmt.Errorf("%s answers %s without a load report of %s; serve Set.LoadHandler there", url, answer.Status, s.name)
	}
	slices.Sort(report.Opening)
	slices.Sort(report.Closing)
	return &report, nil
}
