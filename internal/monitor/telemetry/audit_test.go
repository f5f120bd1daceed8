package telemetry

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestAuditMetrics(t *testing.T) {
	m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: newWorld(t).View})
	var now AuditStats
	m.WatchAudit(func() AuditStats { return now })
	if text := scrape(t, m); strings.Contains(text, "audit_oldest") || !strings.Contains(text, "mesh_leadership_audit_damage_total 0\n") {
		t.Errorf("the metrics of an empty trail are wrong:\n%s", text)
	}
	now = AuditStats{First: 1, Last: 2, Missing: 3, Bytes: 4, MaxBytes: 5, Oldest: time.Unix(6, 0), Damaged: 7, DroppedForSpace: 8}
	text := scrape(t, m)
	for _, want := range []string{"first_sequence 1", "last_sequence 2", "missing_records 3", "size_bytes 4", "limit_bytes 5",
		"oldest_timestamp_seconds 6", "damage_total 7", "dropped_for_space_total 8"} {
		if !strings.Contains(text, "\nmesh_leadership_audit_"+want+"\n") {
			t.Errorf("%q is missing in\n%s", want, text)
		}
	}
}
