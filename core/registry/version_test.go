package registry

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// An older build stops at the activation and refuses later snapshots, so it cannot diverge.
func TestAnOlderBuildStopsAtTheActivation(t *testing.T) {
	s := newScript(t)
	activate := coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{s.command(coretest.Parse(t, "activate"))}})
	if _, err := New(1).Apply(1, 1, activate); err == nil {
		t.Error("it applied the activation")
	}
	if _, err := ReadSnapshot(coretest.Must(EncodeSnapshot(s.g.Snapshot())), 1); err == nil {
		t.Error("it read a snapshot with newer rules")
	}
}

func TestQuotasStayOutOfTheLogUntilTheActivation(t *testing.T) {
	s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}}
	s.ok("bootstrap voters=1,2", "announce 1 version=4")
	voters := []core.NodeID{1, 2}
	if s.g.CanActivate(4, voters) {
		t.Error("it can be activated before voter 2 has announced")
	}
	s.ok("announce 2 version=4")
	c := s.command(coretest.Parse(t, "open a quota=a"))
	if plain := s.g.Compatible(c); !s.g.CanActivate(4, voters) || s.g.Gate(c) == nil || s.g.Gate(plain) != nil || c.Quota == nil {
		t.Errorf("before the activation, %v becomes %v", c, plain)
	}
	s.ok("activate")
	if s.g.CanActivate(4, voters) || s.g.Compatible(c) != c || s.g.Gate(c) != nil {
		t.Error("the quota is not accepted after the activation")
	}
}

// A text that is edited in only one place would change the replies of version 1.
func TestEveryRewordingIsUsed(t *testing.T) {
	var source strings.Builder
	for _, name := range coretest.Must(filepath.Glob("*.go")) {
		source.Write(coretest.Must(os.ReadFile(name)))
	}
	verbs := regexp.MustCompile(`%.`)
	for _, w := range rewordings {
		if !strings.Contains(source.String(), "worded("+strconv.Quote(w.text)) {
			t.Errorf("no refusal uses %q", w.text)
		}
		if !slices.Equal(verbs.FindAllString(w.text, -1), verbs.FindAllString(w.version1, -1)) {
			t.Errorf("%q and %q have different verbs", w.text, w.version1)
		}
	}
}

// The rules may change at any entry, with any requests pending. Afterwards a registry that is restored
// from its snapshot again and again must agree with one that is not.
func TestSnapshotsLoseNothingAcrossTheActivation(t *testing.T) {
	for seed := range uint64(8) {
		var both [2]*logWriter
		for i := range both {
			both[i] = &logWriter{t: t, rng: rand.New(rand.NewPCG(seed, 2)), registryStory: registryStory{g: New(0), term: 1}}
			both[i].g.Limit(1<<10, Limits{Replies: 20, History: 20})
		}
		for i := range 400 {
			for _, w := range both {
				if w.applyNext(i); i == int(seed)*20 {
					w.entry(t, "activate")
				}
			}
			steady, restored := both[0].g, restoreCopy(t, both[1].g)
			if both[1].g = restored; steady.Hash() != restored.Hash() || steady.askBytes != restored.askBytes || steady.resting != restored.resting {
				t.Fatalf("seed %d: they differ after entry %d", seed, i)
			}
		}
	}
}
