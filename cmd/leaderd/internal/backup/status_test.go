package backup

import (
	"bytes"
	"regexp"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

// One disk that is left tells who led what, and that this is old.
func TestTheLastPictureOfADisk(t *testing.T) {
	h, configs := backuptest.NewHistory(t, 3), backuptest.RaftConfigs(t.TempDir())
	h.WriteRaft(t, configs)
	var out bytes.Buffer
	if err := readNodes(configs[1:2], func(read *StoredLog) error { return showPicture(&out, "a disk", read.Registry) }); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`^STALE: cluster bench as of 1970-\S+Z, revision 9, read from a disk\.`, `(?m)^shard/bench/49 +member-0 +1 +50 `} {
		if !regexp.MustCompile(want).Match(out.Bytes()) {
			t.Errorf("it does not say %s:\n%s", want, out.String())
		}
	}
}
