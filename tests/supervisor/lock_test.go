//go:build setup

package supervisor_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestAFailedCommandIsAnOutageOnlyIfItIsAService(t *testing.T) {
	f := newField(t, 1)
	for n, c := range []struct {
		flags string
		idle  bool
	}{{"--lock", true}, {"--no-wait", true}, {"--lock=false --once k", true}, {"", false}, {"--no-wait --lock=false", false}} {
		id := fmt.Sprint("jobs/", n)
		s := with(strings.Fields(c.flags)...)
		s.scope = id
		f.runCommand(s, "", "sh", "-c", "exit 7").expect(7, "leading "+id)
		harness.Await(t, patience, fmt.Sprintf("the scope's state after %q", c.flags), func() error {
			list := &controlpb.ListScopesResponse{}
			must(t, protojson.Unmarshal([]byte(f.cli("mesh", "scopes", "list", "-o", "json")), list))
			for _, got := range list.GetScopes() {
				if got.GetId() == id && got.GetIdle() == c.idle {
					return nil
				}
			}
			return fmt.Errorf("want idle to be %t: %v", c.idle, list)
		})
	}
	for _, job := range []string{"--once=k", "--once-per=1h"} {
		f.runCommand(with("--lock", job), "", "true").expect(1, "remove --lock")
	}
}
