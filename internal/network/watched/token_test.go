package watched

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestATokenFileIsReadOrRefusedWithItsCause(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	for content, want := range map[string]string{
		"\uFEFFhunter \r\n":                      "",
		"\xff\xfeh\x00u\x00n\x00t\x00e\x00r\x00": "",
		"\n":                                     "is empty",
		"hunter\u200b":                           `contains "\u200b"`,
		"Bearer hunter":                          `contains " "`,
		"'hunter'":                               `contains "'"`,
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		token, err := readToken(path)
		if text := fmt.Sprint(err); (token == "hunter") != (want == "") || !strings.Contains(text, want) || strings.Contains(text, "hunter") {
			t.Errorf("%q: got %q, %v; want %s", content, token, err, want)
		}
	}
}
