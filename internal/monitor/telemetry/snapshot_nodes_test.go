package telemetry

import (
	"errors"
	"strings"
	"testing"
)

func TestASnapshotHasTheTroublesThatOnlyAnotherNodeKnows(t *testing.T) {
	const (
		header  = "# TYPE mesh_leadership_trouble gauge\n"
		shared  = `mesh_leadership_trouble{code="job-failed",severity="warning",subject="nightly"} 1` + "\n"
		refused = `mesh_leadership_trouble{code="store-unavailable",severity="critical",subject="node-2"} 1` + "\n"
		cutOff  = `mesh_leadership_trouble{code="no-registrar",severity="critical",subject=""} 1` + "\n"
		ready   = "# TYPE mesh_leadership_ready gauge\nmesh_leadership_ready 1\n"
	)
	s, err := ParseSnapshot(strings.NewReader(ready + header + shared))
	var out strings.Builder
	s = s.WithTroublesOf(nil, []byte("<html>"), []byte(header+shared+refused), []byte(header+cutOff+refused))
	if err := errors.Join(err, s.Write(&out)); err != nil {
		t.Fatal(err)
	}
	if want := ready + header + shared + refused; out.String() != want {
		t.Errorf("the snapshot is:\n%swant:\n%s", &out, want)
	}
}
