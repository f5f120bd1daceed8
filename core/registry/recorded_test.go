package registry

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/omnirelay/leadership/core/coretest"
)

// testdata/recorded has logs of sharded services, which release 0.7 wrote for protocols 7 and 8. Never record them again.
// To add a newly released protocol, run this in the release's source, and add its number to recordedProtocols:
//
//	go test ./core/registry -run TestRecordLogs -record-protocol N

var (
	recordedProtocols = []uint32{7, 8}
	recordProtocol    = flag.Uint("record-protocol", 0, "write the recorded logs of this protocol, if there are none")
	recordSeeds       = flag.Uint64("record-seeds", 24, "how many logs to write")
)

const hashEvery = 10 // entries

type recordedLog struct {
	Entries [][]byte
	Hashes  []uint32 // of the state after every hashEvery entries
}

func recordedPath(protocol uint32) string {
	return fmt.Sprintf("testdata/recorded/protocol%d.gob.gz", protocol)
}

// withShortMemory keeps the state small enough to be hashed often.
func withShortMemory(g *Registry) *Registry {
	g.Limit(1<<10, Limits{Replies: hashEvery, History: 1})
	return g
}

func shortHash(g *Registry) uint32 {
	hash := g.Hash()
	return binary.BigEndian.Uint32(hash[:])
}

// A released protocol places every shard as it did in its release, also after a restart from a snapshot.
func TestRecordedLogsReplayUnchanged(t *testing.T) {
	for _, protocol := range recordedProtocols {
		var logs []recordedLog
		file := bytes.NewReader(coretest.Must(os.ReadFile(recordedPath(protocol))))
		if err := gob.NewDecoder(coretest.Must(gzip.NewReader(file))).Decode(&logs); err != nil || len(logs) == 0 {
			t.Fatalf("%s has no logs: %v", recordedPath(protocol), err)
		}
		for seed, l := range logs {
			t.Run(fmt.Sprintf("protocol=%d/seed=%d", protocol, seed), l.replay)
		}
	}
}

func (l recordedLog) replay(t *testing.T) {
	g := withShortMemory(New(0))
	for i, want := range l.Hashes {
		var outcomes []*Outcome
		for _, entry := range l.Entries[i*hashEvery:][:hashEvery] {
			outcomes = append(outcomes, coretest.Must(g.Apply(g.Revision()+1, 1, entry)))
		}
		if got := shortHash(g); got != want {
			for _, out := range outcomes {
				t.Log(out.Revision, out.Commands, out.Results)
				for _, r := range out.Records {
					t.Log("  ", coretest.Record(r))
				}
			}
			t.Fatalf("the state's hash is %x after these entries, want %x: Apply has changed outside the version gate", got, want)
		}
		if i%15 == 14 {
			g = restoreCopy(t, g)
		}
	}
}

func TestRecordLogs(t *testing.T) {
	protocol := uint32(*recordProtocol)
	if protocol == 0 {
		t.Skip("needs -record-protocol")
	}
	var logs []recordedLog
	for seed := range *recordSeeds {
		logs = append(logs, recordService(t, protocol, seed))
	}
	file := coretest.Must(os.OpenFile(recordedPath(protocol), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600))
	zipped := coretest.Must(gzip.NewWriterLevel(file, gzip.BestCompression))
	if err := errors.Join(gob.NewEncoder(zipped).Encode(logs), zipped.Close(), file.Close()); err != nil {
		t.Fatal(err)
	}
}
