//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/internal/commandline"
	"github.com/omnirelay/leadership/cmd/internal/terminal"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/shelltest"
	_ "github.com/omnirelay/leadership/internal/testkit/testseed/rapidseed"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// userTexts are the texts that users choose, and that advice repeats.
type userTexts struct {
	Scope, Set, Member, Process, Label, Zone, Key, Schedule, Reason, Path string
}

func userTextsOf(t *rapid.T) userTexts {
	draw := func(name string, check func(string) error) string {
		return shelltest.Text(func(text string) bool { return text != "" && check(text) == nil }).Draw(t, name)
	}
	u := userTexts{
		Scope:    draw("scope", core.ParseScopeID),
		Set:      draw("set", func(s string) error { return core.ParseScopeID("shard/" + s + "/0") }),
		Member:   draw("member", func(s string) error { return core.CheckMemberID("", s) }),
		Process:  draw("process", func(s string) error { return core.CheckProcess("", s) }),
		Label:    draw("label", func(s string) error { return core.CheckLabels("", map[string]string{s: ""}) }),
		Zone:     draw("zone", func(s string) error { return core.CheckLabel("", "zone="+s) }),
		Key:      draw("key", func(s string) error { return core.CheckRunKey("", s) }),
		Schedule: draw("schedule", func(s string) error { return core.CheckText("", s, core.MaxSchedule) }),
		Reason:   draw("reason", func(s string) error { return core.CheckText("", s, core.MaxReason) }),
		Path:     shelltest.Text(shelltest.IsPath).Draw(t, "path"),
	}
	if rapid.Bool().Draw(t, "the process is named like its member") {
		u.Process = u.Member
	}
	return u
}

// meaning is what the command line makes of a command: its path and arguments, and then its flags by name.
type meaning string

func means(path string, args []string, flags ...string) meaning {
	byName := map[string]string{}
	for pair := range slices.Chunk(flags, 2) {
		byName[pair[0]] = pair[1]
	}
	return meaning(fmt.Sprintf("%s %q %q", path, slices.Sorted(slices.Values(args)), byName))
}

// troubled returns statuses with the troubles and notes that name u's texts, and what their commands must mean.
func (u userTexts) troubled(now time.Time) (statuses []*controlpb.ReadStatusResponse, want []meaning) {
	in := func(s *controlpb.ReadStatusResponse) { statuses = append(statuses, s) }
	advises := func(path string, args []string, flags ...string) {
		want = append(want, means("omnirelay "+path, args, append(flags, "cluster", u.Path)...))
	}
	old, process, shard, pattern := timestamppb.New(now.Add(-time.Hour)), u.Member+"/"+u.Process, "shard/"+u.Set+"/", "shard/"+u.Set+"/*"

	in(&controlpb.ReadStatusResponse{JobProblems: []*controlpb.JobProblem{
		{Scope: u.Scope, Kind: core.RunFailed, Key: u.Key, Error: u.Reason},
		{Scope: u.Scope, Kind: core.RunInterrupted, Key: u.Key, Schedule: u.Schedule},
		{Scope: u.Scope, Kind: core.JobHung, Key: u.Key},
		{Scope: u.Scope, Kind: core.JobOverdue},
		{Scope: u.Scope, Kind: core.JobOverdue, Key: u.Key},
	}})
	advises("jobs done", []string{u.Key}, "scope", u.Scope)
	advises("jobs done", []string{u.Key}, "scope", u.Scope, "schedule", u.Schedule)
	advises("mesh leaders evict", nil, "scope", u.Scope)
	advises("jobs keys", nil, "scope", u.Scope)
	advises("mesh scopes retire", []string{u.Scope})

	in(&controlpb.ReadStatusResponse{Findings: []*controlpb.Finding{{
		Code: string(health.JobBlocked), Subject: u.Scope, Example: u.Schedule, What: "it cannot run",
	}}})
	advises("jobs forget", nil, "scope", u.Scope, "schedule", u.Schedule)

	in(&controlpb.ReadStatusResponse{
		ScopeCordonCount: 1, ScopeCordons: []*controlpb.ScopeCordon{{Scope: u.Scope, Why: u.Reason}},
		DrainedZones:        []*controlpb.Zone{{Name: u.Zone, Label: u.Label}},
		OrphanedAssignments: []*controlpb.Assignment{{Scope: shard + "0"}},
	})
	advises("mesh scopes uncordon", []string{u.Scope})
	advises("mesh zones undrain", []string{u.Zone}, "label", u.Label)
	advises("mesh assignments clear", []string{pattern})

	in(&controlpb.ReadStatusResponse{ScopeCordonCount: 3, ScopeCordons: []*controlpb.ScopeCordon{{Scope: shard + "0"}, {Scope: shard + ".."}, {Scope: u.Set}}})
	advises("mesh scopes uncordon", []string{pattern, u.Set})

	slow := func(id string) *controlpb.Scope {
		return &controlpb.Scope{Id: id, Leader: &controlpb.LeadershipToken{LeaderId: u.Member, Process: u.Process}, HandOver: &controlpb.HandOver{Since: old}}
	}
	in(&controlpb.ReadStatusResponse{
		HandOvers: []*controlpb.Scope{slow(u.Scope), slow(shard + "0")}, Ailing: []*controlpb.Peer{{Id: u.Member, Status: "dead"}},
		TroubledWorkers: []*controlpb.TroubledWorker{{MemberId: u.Member, Process: u.Process, Unopened: []string{shard + "0"}}},
		Vacancies:       []*controlpb.Scope{{Id: u.Scope, Vacancy: &controlpb.Vacancy{Reason: registry.VacantFull}}},
	})
	advises("mesh leaders evict", nil, "member", process)
	advises("mesh peers status", []string{u.Member})
	advises("mesh peers drain", []string{process})
	advises("mesh leaders explain", nil, "scope", u.Scope)

	in(&controlpb.ReadStatusResponse{Sets: []*controlpb.SetStatus{{Name: u.Set, Shards: 2, Causes: []*controlpb.VacancyCause{
		{Reason: registry.VacantNobodyStands, Shards: 2}, {Reason: registry.VacantAtCapacity, Shards: 1},
	}}}})
	advises("mesh scopes retire", []string{pattern})
	advises("mesh leaders status", nil, "scope", pattern, "vacant", "true")
	return statuses, want
}

var (
	printedCommand = regexp.MustCompile("`(omnirelay [^`]*)`")
	spaces         = regexp.MustCompile(" +")
)

func commandsIn(text string) (commands []string) {
	for _, match := range printedCommand.FindAllStringSubmatch(text, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

// readers return the commands that a user finds in the advice on a status.
var readers = map[string]func(*rapid.T, *asker, []health.View, time.Time) []string{
	"status": func(t *rapid.T, a *asker, views []health.View, now time.Time) []string {
		var out bytes.Buffer
		a.out = &out
		if err := a.showHealth(views, a.advisor().Judge(views, now)); err != nil {
			t.Fatal(err)
		}
		return commandsIn(out.String())
	},
	"the page": func(t *rapid.T, a *asker, views []health.View, now time.Time) (commands []string) {
		var out bytes.Buffer
		a.out = &out
		advisor := health.Advisor{Flags: a.givenFlags()}
		var verdict health.Verdict // as in status -o json
		if err := a.printHealth(views, advisor.Judge(views, now)); err != nil || json.Unmarshal(out.Bytes(), &verdict) != nil {
			t.Fatalf("%v: %s", err, &out)
		}
		for _, trouble := range verdict.Troubles {
			verdict.Notes = append(verdict.Notes, trouble.Todo)
		}
		for _, text := range verdict.Notes {
			for i, part := range strings.Split(text, "`") {
				if i%2 == 1 {
					commands = append(commands, spaces.ReplaceAllString(part, " "))
				}
			}
		}
		return commands
	},
}

// For every text that the product admits, the advice names exactly that text, when a user copies it from where it is shown,
// a shell runs it, and the command line parses it.
func TestPastedAdviceNamesItsTexts(t *testing.T) {
	calledAs(t, "omnirelay")
	dir, now := t.TempDir(), time.Now()
	if err := os.WriteFile(filepath.Join(dir, "a"), nil, 0o600); err != nil { // for a pattern to match
		t.Fatal(err)
	}
	rapid.Check(t, func(t *rapid.T) {
		u := userTextsOf(t)
		a := &asker{cluster: &client.Cluster{}, options: options{clusterPath: u.Path}}
		statuses, want := u.troubled(now)
		shown := map[string][]string{}
		for name, read := range readers {
			for _, status := range statuses {
				shown[name] = append(shown[name], read(t, a, []health.View{{Name: "n", Status: status}}, now)...)
			}
			slices.Sort(shown[name])
		}
		if !slices.Equal(shown["status"], shown["the page"]) {
			t.Fatalf("the readers differ: %q", shown)
		}
		failure := "use " + a.hint("jobs", "forget", "--scope", u.Scope, shellword.Name(u.Key)) + " or " + a.howToRenew(u.Path+".pem")
		lines := append(shown["status"], commandsIn(terminal.Clean(commandline.Mask(failure)))...)
		want = append(want, means("omnirelay jobs forget", []string{u.Key}, "scope", u.Scope, "cluster", u.Path),
			means("omnirelay cert key rotate", []string{u.Path + ".pem"}, "dir", "."))

		got := meaningsOf(t, dir, slices.Compact(slices.Sorted(slices.Values(lines))))
		if want = slices.Compact(slices.Sorted(slices.Values(want))); !slices.Equal(got, want) {
			t.Fatalf("the commands\n%s\nmean\n%q\nwant\n%q", strings.Join(lines, "\n"), got, want)
		}
	})
}

// calledAs sets the name under which the program was started, which advice repeats.
func calledAs(t *testing.T, name string) {
	before := os.Args[0]
	os.Args[0] = name
	t.Cleanup(func() { os.Args[0] = before })
}

// meaningsOf pastes commands into every shell, and returns their sorted meanings.
func meaningsOf(t *rapid.T, dir string, lines []string) []meaning {
	var first [][]string
	for _, shell := range shelltest.Shells() {
		calls, err := shelltest.Paste(shell, dir, lines, "omnirelay")
		if first == nil {
			first = calls
		}
		if err != nil || !slices.EqualFunc(calls, first, slices.Equal) {
			t.Fatalf("%s passes %q (%v), and sh %q", shell, calls, err, first)
		}
	}
	found := map[meaning]bool{}
	root := newCommand()
	for _, args := range first {
		if cmd, _, _ := root.Find(args); cmd.Flags().Parsed() { // it has the flags of an earlier line
			root = newCommand()
		}
		cmd, rest, err := root.Find(args)
		if err == nil {
			err = cmd.ParseFlags(rest)
		}
		if err != nil || cmd.ValidateArgs(cmd.Flags().Args()) != nil {
			t.Fatalf("the command line refuses %q: %v", args, err)
		}
		var flags []string
		cmd.Flags().Visit(func(f *pflag.Flag) { flags = append(flags, f.Name, f.Value.String()) })
		found[means(cmd.CommandPath(), cmd.Flags().Args(), flags...)] = true
	}
	return slices.Sorted(maps.Keys(found))
}
