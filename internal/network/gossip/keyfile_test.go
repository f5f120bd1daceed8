package gossip

import (
	"strings"
	"testing"
)

func TestAnInvisibleCharacterInAKeyIsShown(t *testing.T) {
	_, err := ParseKeys([]byte("# caf\u00e9\n" + strings.Repeat("A", 32) + "\u200b\n"))
	if want := `line 2: invalid key, because it contains "\u200b"; remove that`; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
