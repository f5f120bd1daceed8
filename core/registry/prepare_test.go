package registry

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestAHandoverSeesTheEarlierCommandsOfItsEntry(t *testing.T) {
	const better = "open c stands=custom prepares=1"
	for _, c := range []struct {
		before  []string
		between string
		want    uint64
	}{
		{nil, better, 3},
		{[]string{better}, "note 3 term=1 number=1", 2},
	} {
		s := newScript(t, "declare x y", "open a stands=custom", "open b stands=custom prepares=1")
		s.ok(c.before...)
		entry := &logpb.Entry{WallNs: int64(s.wall)}
		for i, line := range []string{"transfer x", c.between, "transfer y"} {
			command := s.command(coretest.Parse(t, line))
			command.RequestId = fmt.Sprint("together-", i)
			entry.Commands = append(entry.Commands, command)
		}
		if _, err := s.g.Apply(s.g.Revision()+1, 1, coretest.MustMarshal(t, entry)); err != nil {
			t.Fatal(err)
		}
		if got := s.g.scopes["y"].Ask.GetPreparing(); got != c.want {
			t.Errorf("after %q, session %d prepares, want %d", c.between, got, c.want)
		}
	}
}
