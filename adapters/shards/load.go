package shards

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// maxReport is the size limit of a load report in bytes. It leaves room for [Max] shards.
const maxReport = 1 << 20

// loadReport is the answer of [Set.LoadHandler]. The totals only rise, so reading them changes nothing.
type loadReport struct {
	Name    string         `json:"name"`
	Totals  map[int]uint64 `json:"totals"`            // by shard, since the process started; zeros are left out
	Opening []int          `json:"opening,omitempty"` // the shards whose latest Gained is running or has failed
}

// AddLoad records that this process has done work for a key. Choose the unit so that a typical request costs about 1.
func (s *Set) AddLoad(key string, cost uint32) { s.totals[s.Of(key)].Add(uint64(cost)) }

// LoadHandler reports the load from [Set.AddLoad] to a [Coordinator]. Serve it at [client.Options.Address], outside
// [Set.Handler]. It does not authenticate callers, and reveals only a number for each shard.
func (s *Set) LoadHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		report := loadReport{Name: s.name, Totals: map[int]uint64{}}
		for shard := range s.totals {
			if total := s.totals[shard].Load(); total > 0 {
				report.Totals[shard] = total
			}
			if s.opening[shard].Load() {
				report.Opening = append(report.Opening, shard)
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
	answer, err := web.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	var report loadReport
	if err := json.NewDecoder(io.LimitReader(answer.Body, maxReport)).Decode(&report); err != nil || report.Name != s.name {
		return nil, fmt.Errorf("%s answers %s without a load report of %s; serve Set.LoadHandler there", url, answer.Status, s.name)
	}
	return &report, nil
}
