package registry

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// version1Digest is the digest that this test computes with release 0.2. It must never change. This
// file uses nothing newer, so it can be copied into that release.
const version1Digest = "6039cf737d9ed6eb6168d7b057236dba919f8e394da1f887d4dae54112c2a943"

// Until ActivateVersion, every entry has the same replies, records, state and snapshot as in the release
// that had only protocol version 1, even after all voters have announced a newer version.
func TestVersion1LogsReplayUnchanged(t *testing.T) {
	digest := sha256.New()
	for seed := range uint64(12) {
		w := &logWriter{t: t, rng: rand.New(rand.NewPCG(seed, 1)), registryStory: registryStory{g: New(0), term: 1}}
		w.g.Limit(1<<10, Limits{Replies: 20, History: 20})
		for i := range 600 {
			w.applyNext(i)
			hash := w.g.Hash()
			digest.Write(hash[:])
		}
		digest.Write(coretest.Must(EncodeSnapshot(w.g.Snapshot())))
	}
	if got := fmt.Sprintf("%x", digest.Sum(nil)); got != version1Digest {
		t.Errorf("digest %s, want %s: Apply has changed outside the version gate", got, version1Digest)
	}
}

// logWriter applies seeded random commands.
type logWriter struct {
	t   *testing.T
	rng *rand.Rand
	registryStory
	wall int64
}

var replayLines = []string{
	"open M stands=custom ttl=T", "open M stands=custom prepares=1", "open M stands=custom prepares=1 priority=1 replaces=N rests=S",
	"close N", "expire N", "note N", "cancel N", "cancel N", "stand N scope=S declare=1", "withdraw N scope=S",
	"declare S", "declare S", "declare S prefer=M fast=1", "retire S W", "end-formation 1", "observe M health=H",
	"transfer S W", "transfer S to=M W", "transfer S to=M W", "transfer S to=M W", "transfer S to=M reason=rebalance", "cancel-transfer S", "cancel-transfer S",
	"cordon M drain=1 W", "uncordon M", "uncordon M", "uncordon M", "insist S F", "insist S F",
	"resign L S F", "resign L S F", "resign L S F", "resign L S F rests=S", "resign N rests=S", "resign N rests=S ready=S", "resign N ready=S", "resign N ready=S",
	"announce 1 version=4",
}

func (w *logWriter) pick(among ...string) string { return among[w.rng.IntN(len(among))] }

func (w *logWriter) line() string {
	scope, session := w.pick("s1", "s2", "s3"), uint64(1)
	if all := w.g.Sessions(); len(all) > 0 {
		session = uint64(all[w.rng.IntN(len(all))].ID)
	}
	token, _ := w.g.Token(scope)
	return strings.NewReplacer(
		"M", w.pick("a", "b", "c"), "N", fmt.Sprint(session), "S", scope, "L", fmt.Sprint(token.Session), "F", fmt.Sprint(token.Fence),
		"T", w.pick("1s", "1h"), "H", w.pick("alive", "alive", "dead"), "W", w.pick("", "", "within=0s", "within=5s", "within=1m"),
	).Replace(w.pick(replayLines...))
}

func (w *logWriter) applyNext(i int) {
	c := w.command(coretest.Parse(w.t, w.line()))
	switch {
	case i == 0:
		c = w.command(coretest.Parse(w.t, "bootstrap"))
	case i == 599:
		c = &logpb.Command{RequestId: "jump", Base: w.g.Revision(), Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{Above: w.g.HighestGiven()}}}
	case c.GetTransfer() != nil && w.rng.IntN(10) == 0:
		c.GetTransfer().Reason = "drain"
	}
	if err := CompleteCommand(c); err != nil {
		w.t.Fatal(err)
	}
	w.wall += w.rng.Int64N(4e9)
	if _, err := w.g.Apply(w.g.Revision()+1, 1, coretest.MustMarshal(w.t, &logpb.Entry{WallNs: w.wall, Commands: []*logpb.Command{c}})); err != nil {
		w.t.Fatal(err)
	}
}
