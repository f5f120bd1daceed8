package sim

import (
	"os"
	"strings"
	"testing"
)

func TestGuaranteesStatesEveryExemptionOfElectionSLA(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(page)), " ")
	for _, e := range exemptions {
		if !strings.HasSuffix(e.allowedBy, ".") || !strings.Contains(text, e.allowedBy) {
			t.Errorf("docs/reference/guarantees.md lacks the sentence %q", e.allowedBy)
		}
	}
}
