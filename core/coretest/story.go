package coretest

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func StoryTime(t *testing.T, s string) core.Time {
	t.Helper()
	d, err := time.ParseDuration(s)
	if err != nil {
		t.Fatal(err)
	}
	return core.Time(d)
}

// The language of the stories in testdata: how lines become commands, and how results are printed.

// Line is one line of a story: a verb, positional words, and key=value pairs.
type Line struct {
	T    *testing.T
	Verb string
	Key  map[string]string
	Pos  []string
}

func Parse(t *testing.T, line string) Line {
	t.Helper()
	words := strings.Fields(line)
	if len(words) == 0 {
		t.Fatal("an empty line")
	}
	l := Line{T: t, Verb: words[0], Key: map[string]string{}}
	for _, w := range words[1:] {
		if k, v, ok := strings.Cut(w, "="); ok {
			l.Key[k] = v
		} else {
			l.Pos = append(l.Pos, w)
		}
	}
	return l
}

func (l Line) Str(key, otherwise string) string {
	if v, ok := l.Key[key]; ok {
		return v
	}
	return otherwise
}

func (l Line) Num(key string, otherwise int64) int64 {
	v, ok := l.Key[key]
	if !ok {
		return otherwise
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		l.T.Fatalf("%s=%s: %v", key, v, err)
	}
	return n
}

func (l Line) Dur(key string, otherwise time.Duration) time.Duration {
	v, ok := l.Key[key]
	if !ok {
		return otherwise
	}
	d, err := time.ParseDuration(v)
	if err != nil {
		l.T.Fatalf("%s=%s: %v", key, v, err)
	}
	return d
}

func (l Line) At(i int) string {
	l.T.Helper()
	if i >= len(l.Pos) {
		l.T.Fatalf("%s: word %d is missing after %v", l.Verb, i, l.Pos)
	}
	return l.Pos[i]
}

func (l Line) NumAt(i int) uint64 {
	l.T.Helper()
	n, err := strconv.ParseUint(l.At(i), 10, 64)
	if err != nil {
		l.T.Fatalf("%s: %v", l.Verb, err)
	}
	return n
}

func (l Line) labels() map[string]string {
	if l.Key["labels"] == "" {
		return nil
	}
	m := map[string]string{}
	for _, kv := range strings.Split(l.Key["labels"], ",") {
		k, v, _ := strings.Cut(kv, ":")
		m[k] = v
	}
	return m
}

func (l Line) Selector() *logpb.Selector {
	return &logpb.Selector{Kind: l.Key["kind"], Namespace: l.Key["namespace"], Id: l.Key["scope"], Labels: l.labels()}
}

// leaderships reads pairs of a scope and a fence, from a position on.
func (l Line) leaderships(from int) (all []*logpb.Leadership) {
	for i := from; i < len(l.Pos); i += 2 {
		all = append(all, &logpb.Leadership{Scope: l.At(i), Fence: l.NumAt(i + 1)})
	}
	return all
}

func (l Line) list(key string) []string {
	if l.Key[key] == "" {
		return nil
	}
	return strings.Split(l.Key[key], ",")
}

func (l Line) failed() []uint64 {
	if l.Key["failed"] == "" {
		return nil
	}
	return []uint64{uint64(l.Num("failed", 0))}
}

func (l Line) within() *int64 {
	if l.Key["within"] == "" {
		return nil
	}
	ns := int64(l.Dur("within", 0))
	return &ns
}

// Commands builds a command from its line:
//
//	bootstrap voters=1,2,3 formation=N          announce REPLICA version=N
//	activate version=N
//	open MEMBER weight=N ttl=D replaces=N stands=KIND,... priority=N
//	close SESSION
//	note|cancel|expire SESSION term=N number=N age=D
//	stand|withdraw SESSION kind= namespace= scope= labels=k:v priority=N declare=1
//	resign SESSION (SCOPE FENCE)... rests=SCOPE,... ready=SCOPE,...
//	transfer SCOPE to=MEMBER fence=N reason= within=D
//	begin SESSION SCOPE FENCE KEY period=D      finish SESSION SCOPE FENCE error=TEXT
//	insist (SCOPE FENCE)...
//	cancel-transfer SCOPE                       declare SCOPE... kind= labels= prefer=MEMBER fast=1
//	retire SCOPE... within=D                    cordon MEMBER drain=1 within=D · uncordon MEMBER
//	end-formation N                             read
//	observe MEMBER health=dead|left|alive unsupported=1
//	report MEMBER scope=S fence=N reason=R
//	assign SCOPE... to=MEMBER process=P leading=SCOPE fence=N as=MEMBER within=D · follow SCOPE...
//
// open, transfer, cordon and uncordon take process=NAME. cordon and uncordon take label=KEY:VALUE instead of a member.
// open takes outage=1, and withdraw takes drain=1.
// declare takes by=LABEL zones=A,B spread=1 stable=D; by=- removes the placement.
//
// The caller handles id=, base=, actor= and why=, which any command may have.
var Commands = map[string]func(l Line) *logpb.Command{
	"bootstrap": func(l Line) *logpb.Command {
		b := &logpb.Bootstrap{ClusterId: l.Str("cluster", "story"), FormationMembers: uint32(l.Num("formation", 0))}
		for _, v := range strings.Split(l.Str("voters", "1"), ",") {
			n, err := strconv.ParseUint(v, 10, 64)
			if err != nil {
				l.T.Fatal(err)
			}
			b.Voters = append(b.Voters, n)
		}
		return &logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: b}}
	},
	"announce": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{
			Replica: l.NumAt(0), MaxVersion: uint32(l.Num("version", 2)),
		}}}
	},
	"activate": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: uint32(l.Num("version", 5))}}}
	},
	"open": func(l Line) *logpb.Command {
		open := &logpb.OpenSession{
			MemberId: l.At(0), Labels: l.labels(), Weight: uint32(l.Num("weight", 1)),
			TtlNs: int64(l.Dur("ttl", core.DefaultTTL)), Replaces: uint64(l.Num("replaces", 0)), Rests: l.list("rests"), Prepares: l.Num("prepares", 0) == 1,
			Process: l.Key["process"], AfterOutage: l.Num("outage", 0) == 1,
		}
		if kinds := l.Str("stands", ""); kinds != "" {
			for _, kind := range strings.Split(kinds, ",") {
				open.Stands = append(open.Stands, &logpb.Stand{
					Selector: &logpb.Selector{Kind: kind}, Priority: int32(l.Num("priority", 0)), Reports: l.Num("reports", 0) == 1,
				})
			}
		}
		return &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: open}}
	},
	"close": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{
			Session: l.NumAt(0), Lapsed: l.Num("lapsed", 0) == 1, Failed: l.failed(),
		}}}
	},
	"note":   func(l Line) *logpb.Command { return storyDecision(l, logpb.KeeperDecision_KIND_NOTE) },
	"cancel": func(l Line) *logpb.Command { return storyDecision(l, logpb.KeeperDecision_KIND_CANCEL) },
	"expire": func(l Line) *logpb.Command { return storyDecision(l, logpb.KeeperDecision_KIND_EXPIRE) },
	"stand": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{
			Session: l.NumAt(0), Selector: l.Selector(), Priority: int32(l.Num("priority", 0)), Declare: l.Num("declare", 0) == 1, Lock: l.Num("lock", 0) == 1,
		}}}
	},
	"withdraw": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: l.NumAt(0), Selector: l.Selector(), Drain: l.Num("drain", 0) == 1}}}
	},
	"resign": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{
			Session: l.NumAt(0), GivenUp: l.leaderships(1), Rests: l.list("rests"), Ready: l.list("ready"), Lapsed: l.Num("lapsed", 0) == 1, Failed: l.failed(),
		}}}
	},
	"opened": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: l.NumAt(0), Opened: l.leaderships(1)}}}
	},
	"begin": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_BeginRun{BeginRun: &logpb.BeginRun{
			Session: l.NumAt(0), Scope: l.At(1), Fence: l.NumAt(2), Key: l.At(3), PeriodNs: int64(l.Dur("period", 0)), Period: l.period(),
			MaxAttempts: uint32(l.Num("attempts", 0)), MaxRunNs: int64(l.Dur("limit", 0)), Since: uint64(l.Num("since", 0)),
			OverdueAfterNs: int64(l.Dur("overdue", 0)),
		}}}
	},
	"await": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_AnnouncePeriod{AnnouncePeriod: &logpb.AnnouncePeriod{Scope: l.At(0), Key: l.At(1), Period: l.period()}}}
	},
	"complete-key": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_EditJob{EditJob: &logpb.EditJob{Scope: l.At(0), Key: l.Key["key"], Period: l.period(), Complete: true}}}
	},
	"forget-key": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_EditJob{EditJob: &logpb.EditJob{Scope: l.At(0), Key: l.Key["key"], Period: l.period()}}}
	},
	"finish": func(l Line) *logpb.Command {
		outcome := &logpb.RunOutcome{Scope: l.At(1), Fence: l.NumAt(2), Succeeded: l.Key["error"] == "", Error: l.Key["error"], Unstarted: l.Key["error"] == "unstarted"}
		return &logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{
			Session: l.NumAt(0), GivenUp: l.leaderships(1), Finished: []*logpb.RunOutcome{outcome}, Lapsed: l.Num("lapsed", 0) == 1,
		}}}
	},
	"insist": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Insist{Insist: &logpb.Insist{Leaderships: l.leaderships(0)}}}
	},
	"transfer": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{
			Scope: l.At(0), ToMember: l.Key["to"], Fence: uint64(l.Num("fence", 0)), Reason: l.Key["reason"], WithinNs: l.within(),
			ToProcess: l.Key["process"],
		}}}
	},
	"cancel-transfer": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_CancelTransfer{CancelTransfer: &logpb.CancelTransfer{Scope: l.At(0)}}}
	},
	"declare": func(l Line) *logpb.Command {
		d := &logpb.DeclareScopes{}
		for _, id := range l.Pos {
			spec := &logpb.ScopeSpec{Id: id, Kind: l.Key["kind"], Labels: l.labels(), PreferredMember: l.Key["prefer"], Placement: l.placement()}
			if l.Num("fast", 0) == 1 {
				spec.Failover = logpb.ScopeSpec_FAILOVER_FAST
			}
			d.Scopes = append(d.Scopes, spec)
		}
		return &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}
	},
	"retire": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: l.Pos, WithinNs: l.within()}}}
	},
	"cordon-scopes": func(l Line) *logpb.Command {
		return l.cordonScopes(true)
	},
	"uncordon-scopes": func(l Line) *logpb.Command {
		return l.cordonScopes(false)
	},
	"cordon": func(l Line) *logpb.Command {
		return l.cordon(true)
	},
	"uncordon": func(l Line) *logpb.Command {
		return l.cordon(false)
	},
	"assign": Line.assign,
	"follow": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_FollowAssignments{FollowAssignments: &logpb.FollowAssignments{Scopes: l.Pos}}}
	},
	"end-formation": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_EndFormation{EndFormation: &logpb.EndFormation{Formation: l.NumAt(0)}}}
	},
	"observe": func(l Line) *logpb.Command {
		health := logpb.Observation_Health(logpb.Observation_Health_value["HEALTH_"+strings.ToUpper(l.Str("health", "alive"))])
		o := &logpb.Observation{MemberId: l.At(0), Health: health, Unsupported: l.Num("unsupported", 0) == 1}
		return &logpb.Command{Kind: &logpb.Command_ObserveMembers{ObserveMembers: &logpb.ObserveMembers{Members: []*logpb.Observation{o}}}}
	},
	"report": func(l Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_ReportSplitBrain{ReportSplitBrain: &logpb.ReportSplitBrain{Reports: []*logpb.SplitBrain{
			{Scope: l.Key["scope"], MemberId: l.At(0), Fence: uint64(l.Num("fence", 0)), Reason: l.Key["reason"]},
		}}}}
	},
	"read": func(Line) *logpb.Command {
		return &logpb.Command{Kind: &logpb.Command_Read{Read: &logpb.Read{}}}
	},
}

func storyDecision(l Line, kind logpb.KeeperDecision_Kind) *logpb.Command {
	return &logpb.Command{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Kind: kind, Session: l.NumAt(0), AgeNs: int64(l.Dur("age", 0)), Term: uint64(l.Num("term", 0)), Number: uint64(l.Num("number", 0)),
	}}}
}

func Result(r *core.Result) string {
	if r.Code != "" {
		field := ""
		if r.Field != "" {
			field = r.Field + ": "
		}
		return fmt.Sprintf("%s: %s%s (as of revision %d)", r.Code, field, r.Message, r.Revision)
	}
	s := fmt.Sprintf("ok at %d", r.Revision)
	if r.Session != 0 {
		s += fmt.Sprintf(", session %d", r.Session)
	}
	if r.Fence != 0 {
		s += fmt.Sprintf(", fence %d", r.Fence)
	}
	return s
}

func Record(r *core.Record) string {
	s := fmt.Sprintf("%d.%d %v %s", r.Revision, r.Ordinal, core.EventKind(r.Kind), r.Scope)
	if why := r.Why; why != "" {
		r = proto.CloneOf(r)
		r.Reason += fmt.Sprintf(", as %s asked, since %q", r.Actor, why)
	}
	if r.Scope == "" {
		return strings.TrimSpace(fmt.Sprintf("%s%s: %s %s", s, r.MemberId, r.Reason, r.Subject))
	}
	if r.MemberId != "" {
		s += fmt.Sprintf(" %s#%d", r.MemberId, r.Session)
	}
	return s + fmt.Sprintf(" term %d fence %d: %s", r.Term, r.Fence, r.Reason)
}

func Ask(a *core.Ask) string {
	if a == nil {
		return ""
	}
	s := ", asked: " + a.Reason
	if a.To != "" {
		s += " to " + a.To
	}
	if a.Preparing {
		s += ", once that has prepared"
	}
	if a.Final {
		s += ", at once"
	}
	return s
}

// period returns the period that schedule= and start=, in Unix seconds, name. It is nil without a schedule.
func (l Line) period() *logpb.Period {
	if l.Key["schedule"] == "" {
		return nil
	}
	return &logpb.Period{Schedule: l.Key["schedule"], StartS: l.Num("start", 0)}
}
