package wire

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestTextsAreWrittenAsPackageJSONWritesThem(t *testing.T) {
	texts := []string{"", "plain", "é", "\u2028"}
	for c := range 256 {
		texts = append(texts, string([]byte{'a', byte(c), 'z'}))
	}
	for _, text := range texts {
		labels := map[string]string{text: text, "m": "n"}
		want, err := json.Marshal(labels)
		if got := JSON(&controlpb.Peer{Labels: labels}); err != nil || !bytes.Contains(got, want) {
			t.Errorf("got %s, which lacks %s (%v)", got, want, err)
		}
	}
}
