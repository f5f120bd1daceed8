package wire

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

const (
	electedAt = int64(1_790_000_000_123_456_789)
	loggedAt  = int64(1_790_000_001_000_000_000)
)

func token() core.Token {
	return core.Token{Scope: "shard/mesh.demo/07", ScopeKind: "shard", LeaderID: "node-2", Address: "10.0.0.2:80", Session: 4, Term: 3, Fence: 42,
		IssuedAtWall: electedAt, Labels: map[string]string{"namespace": "mesh.demo", "shardId": "07"}}
}

func record() *core.Record {
	return &core.Record{Seq: 9, Revision: 1042, Ordinal: 3, Kind: uint32(core.EventElected), Scope: "shard/mesh.demo/07",
		ScopeKind: "shard", Labels: map[string]string{"namespace": "mesh.demo"}, MemberId: "node-2", Address: "10.0.0.2:80", Session: 4, Term: 3,
		Fence: 42, Reason: core.ReasonElected, CorrelationId: "c-1", Actor: "node/node-1", WallNs: loggedAt,
		IssuedWallNs: electedAt, LeaseNs: int64(1200 * time.Millisecond), PrevHash: []byte{0xab, 0x01}, Hash: []byte{0xcd, 0x02}}
}

func TestGoldenJSON(t *testing.T) {
	now := time.Date(2026, 9, 21, 15, 0, 0, 5, time.FixedZone("elsewhere", 7200))
	first := EventOf(registry.StreamItem{Kind: core.EventElected, Record: record()}, now)
	first.Transport = "HTTP/2.0"
	held, global := token(), core.Token{Scope: "global-control", ScopeKind: "global", LeaderID: "node-1", Term: 1, Fence: 1}
	held.ExpiresAtWall = now.Add(2 * time.Second).UnixNano()
	declared := record()
	declared.Kind, declared.MemberId, declared.Session, declared.Term = uint32(core.EventScopeDeclared), "", 0, 0
	declared.Fence, declared.IssuedWallNs, declared.Labels, declared.PrevHash = 0, 0, nil, nil
	split := record()
	split.Kind, split.MemberId, split.Reason, split.Fence = uint32(core.EventSplitBrain), "node-1", "two-claimants", 41
	cordoned := &core.Record{Seq: 10, Revision: 1043, Ordinal: 1, Kind: uint32(core.EventMemberCordoned), MemberId: "node-2", Reason: "drain",
		CorrelationId: "c-2", Actor: "client/operate/ann", Why: "kernel update", WallNs: loggedAt}
	added := &core.Record{Seq: 11, Revision: 1044, Ordinal: 1, Kind: uint32(core.EventNodeAdded), Subject: "node-4", WallNs: loggedAt}
	assigned := &core.Record{Seq: 12, Revision: 1045, Ordinal: 1, Kind: uint32(core.EventAssigned), Scope: "job", MemberId: "orders", Reason: "assigned",
		Subject: core.Details{Process: "web-1", Coordinator: "ctl", CoordinatorScope: "global-control", CoordinatorFence: 7}.String(), WallNs: loggedAt}
	tokens := []*controlpb.LeadershipToken{new(TokenOf(held)).Proto(), new(TokenOf(global)).Proto()}
	cases := map[string]any{
		"leaders":        &controlpb.ListLeadersResponse{GeneratedAt: timestamp(now), Revision: 1042, Tokens: tokens, Next: new("job")},
		"leaders-none":   &controlpb.ListLeadersResponse{GeneratedAt: timestamp(now)},
		"event-elected":  first,
		"event-declared": EventOfRecord(declared),
		"event-snapshot": EventOf(registry.StreamItem{Kind: core.EventSnapshot, Cursor: core.Cursor{Revision: 1042, Ordinal: 3}, Token: &held}, now),
		"event-mark":     EventOf(registry.StreamItem{Kind: core.EventObserved, Cursor: core.Cursor{Revision: 1042, Ordinal: 3}, Reason: core.ReasonSnapshotEnd}, now),
		"event-renewed":  EventOf(registry.StreamItem{Kind: core.EventRenewed, Token: &held}, now),
		"event-split":    EventOfRecord(split),
		"event-cordoned": EventOfRecord(cordoned),
		"event-assigned": EventOfRecord(assigned),
		"event-node":     EventOfRecord(added),
		"audit-members":  &controlpb.ReadAuditResponse{Records: []*controlpb.AuditRecord{AuditRecordProto(cordoned), AuditRecordProto(added)}},
		"held":           HeldOf("node-2", []lease.Holding{{Token: token(), Until: 5_000}}, 3_000, 1_000_000),
		"held-none":      HeldOf("node-2", nil, 3_000, 1_000_000),
		"audit":          &controlpb.ReadAuditResponse{Records: []*controlpb.AuditRecord{AuditRecordProto(record()), AuditRecordProto(declared)}},
		"problem":        ProblemOf(&core.Error{Code: core.CodeInvalid, Field: "scope", Message: "is empty"}, "/control/leaders"),
	}
	for name, value := range cases {
		t.Run(name, func(t *testing.T) { checkGolden(t, name, value) })
	}
}

// checkGolden compares value with its file, and the decoded file with value: clients use the
// same types.
func checkGolden(t *testing.T, name string, value any) {
	m, isProto := value.(proto.Message)
	if isProto {
		value = json.RawMessage(JSON(m))
	}
	got, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	got = append(got, '\n')
	path := filepath.Join("testdata", name+".json")
	if *rewrite {
		if err := os.WriteFile(path, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("have\n%s\nwant\n%s", got, want)
	}
	if isProto {
		back := m.ProtoReflect().New().Interface()
		if err := protojson.Unmarshal(want, back); err != nil || !proto.Equal(back, m) {
			t.Errorf("read back as %v, %v", back, err)
		}
		return
	}
	back := reflect.New(reflect.TypeOf(value))
	if err := json.Unmarshal(want, back.Interface()); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(back.Elem().Interface(), value) {
		t.Errorf("read back as %+v", back.Elem())
	}
}

func TestEventRoundTripThroughProto(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawEvent(t)
		got, err := EventFromProto(want.Proto())
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("have %+v\nwant %+v", got, want)
		}
	})
}

func drawEvent(t *rapid.T) Event {
	kind := core.EventKind(rapid.IntRange(int(core.EventSnapshot), int(core.EventScopeUncordoned)).Draw(t, "kind"))
	e := Event{
		Kind: kind.String(), Scope: rapid.String().Draw(t, "scope"), LeaderID: rapid.String().Draw(t, "leader"),
		Reason: rapid.String().Draw(t, "reason"), CorrelationID: rapid.String().Draw(t, "correlation"),
		OccurredAt: drawTime(t), Revision: rapid.Uint64().Draw(t, "revision"), Ordinal: rapid.Uint32().Draw(t, "ordinal"),
		Subject: rapid.String().Draw(t, "subject"), Why: rapid.String().Draw(t, "why"),
		Transport: rapid.SampledFrom([]string{"", "HTTP/2.0"}).Draw(t, "transport"),
	}
	if rapid.Bool().Draw(t, "token") {
		e.Token = &Token{
			Scope: e.Scope, ScopeKind: "custom", LeaderID: e.LeaderID,
			Term: rapid.Uint64Range(0, 1<<53).Draw(t, "term"), FenceToken: rapid.Uint64Range(0, 1<<53).Draw(t, "fence"),
			IssuedAt: drawTime(t), ExpiresAt: drawTime(t),
			Labels: rapid.MapOf(rapid.String(), rapid.String()).Draw(t, "labels"),
		}
	}
	return e
}

func drawTime(t *rapid.T) time.Time {
	if rapid.Bool().Draw(t, "unset") {
		return time.Time{}
	}
	return wallTime(rapid.Int64Min(1).Draw(t, "ns"))
}

func TestEveryKindHasItsNameOnBothAPIs(t *testing.T) {
	for value, name := range controlpb.LeadershipEventKind_name {
		if value == 0 {
			continue
		}
		if got := core.EventKind(value).String(); kindPrefix+got != name {
			t.Errorf("kind %d is %s in core and %s in the API", value, got, name)
		}
	}
	next := core.EventKind(len(controlpb.LeadershipEventKind_name))
	if !strings.HasPrefix(next.String(), "EVENT_KIND_") {
		t.Errorf("kind %s of core is missing from the API", next)
	}
}

func TestEventFromProtoNamesTheField(t *testing.T) {
	far := &timestamppb.Timestamp{Nanos: -1}
	cases := map[string]*controlpb.LeadershipEvent{
		"kind":             {},
		"occurredAt":       {Kind: 3, OccurredAt: far},
		"token.term":       {Kind: 3, Token: &controlpb.LeadershipToken{Term: -1}},
		"token.fenceToken": {Kind: 3, Token: &controlpb.LeadershipToken{FenceToken: -1}},
		"token.issuedAt":   {Kind: 3, Token: &controlpb.LeadershipToken{IssuedAt: far}},
		"token.expiresAt":  {Kind: 3, Token: &controlpb.LeadershipToken{ExpiresAt: far}},
	}
	for want, p := range cases {
		_, err := EventFromProto(p)
		var field *core.Error
		if !errors.As(err, &field) || field.Field != want {
			t.Errorf("want an error of field %s, have %v", want, err)
		}
	}
}

// An event of a later version does not stop a client.
func TestEventsOfLaterVersions(t *testing.T) {
	e, err := EventFromProto(&controlpb.LeadershipEvent{Kind: 999, Revision: 7, Ordinal: 2})
	if err != nil || e.Known() || e.Kind != "EVENT_KIND_999" || e.Revision != 7 || e.Ordinal != 2 {
		t.Errorf("have %+v, %v", e, err)
	}
	for kind := core.EventSnapshot; kind <= core.EventScopeUncordoned; kind++ {
		if !(Event{Kind: kind.String()}).Known() {
			t.Errorf("%s is not known", kind)
		}
	}
}

func TestConversionsShareNothingWithCore(t *testing.T) {
	source := token()
	converted := TokenOf(source)
	converted.Labels["namespace"] = "changed"
	if source.Labels["namespace"] != "mesh.demo" {
		t.Error("a consumer that writes into its labels wrote into the registry's")
	}
}

func TestProblems(t *testing.T) {
	secret := ProblemOf(errors.New("open /secret/path"), "/x")
	if secret.Status != 500 || secret.Code != "internal" || strings.Contains(secret.Detail, "secret") {
		t.Errorf("have %+v", secret)
	}
	for code, want := range map[core.Code]codes.Code{
		core.CodeInvalid: codes.InvalidArgument, core.CodeUnavailable: codes.Unavailable, "new-one": codes.Internal,
	} {
		if got := GRPCCode(&core.Error{Code: code}); got != want {
			t.Errorf("%s: have %s, want %s", code, got, want)
		}
	}
	for code := range answers {
		if p := ProblemOf(&core.Error{Code: code, Message: "m"}, "/x"); p.Status < 400 || p.Status == 500 || p.Title == "" || p.Detail != "m" {
			t.Errorf("%s: have %+v", code, p)
		}
	}
}
