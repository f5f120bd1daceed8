package tables

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
)

func TestNodeNamesAreHostNames(t *testing.T) {
	for name, want := range map[string]bool{
		"a": true, "az.09-AZ": true, "Z": true, strings.Repeat("a", core.MaxNodeName): true,
		"": false, "-a": false, "a-": false, ".a": false, "a.": false, strings.Repeat("a", core.MaxNodeName+1): false,
		"a/a": false, "a:a": false, "a@a": false, "a[a": false, "a`a": false, "a{a": false, "a_a": false,
	} {
		if err := CheckNodeName("name", name); (err == nil) != want {
			t.Errorf("%q: got %v; valid: %t", name, err, want)
		}
	}
}
