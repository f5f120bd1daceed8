package wire

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestResignBodyWithScopeAndFenceToken(t *testing.T) {
	convert := func(body string) (proto.Message, error) {
		r := &controlpb.ResignRequest{}
		if err := protojson.Unmarshal([]byte(body), r); err != nil {
			t.Fatal(err)
		}
		r.Session = 1
		return ResignCommand(r)
	}
	old, oldErr := convert(`{"scope": "job", "fenceToken": 7}`)
	current, err := convert(`{"givenUp": [{"scope": "job", "fenceToken": 7}]}`)
	if oldErr != nil || err != nil || !proto.Equal(old, current) {
		t.Errorf("the old body gives %v (%v), the current one %v (%v)", old, oldErr, current, err)
	}
	for body, field := range map[string]string{
		`{"scope": "job"}`:  "fenceToken",
		`{"fenceToken": 7}`: "scope",
		`{"scope": "a", "fenceToken": 7, "givenUp": [{"scope": "b", "fenceToken": 8}]}`: "scope",
	} {
		_, err := convert(body)
		if e, ok := errors.AsType[*FieldError](err); !ok || e.Field != field {
			t.Errorf("%s: got %v, want an error in %s", body, err, field)
		}
	}
}

// The deprecated response types decode what nodes send, and convert back to the same message.
func TestDeprecatedResponseTypes(t *testing.T) {
	now := time.Unix(1_790_000_000, 0)
	held, withoutAddress := token(), record()
	held.ExpiresAtWall, withoutAddress.Address = now.Add(time.Second).UnixNano(), ""
	expires := func(core.Token) time.Time { return now.Add(time.Second) }
	leaders := &controlpb.ListLeadersResponse{GeneratedAt: timestamp(now), Revision: 9, Tokens: []*controlpb.LeadershipToken{new(TokenOf(held)).Proto()}}
	audit := &controlpb.ReadAuditResponse{Records: []*controlpb.AuditRecord{AuditRecordProto(withoutAddress)}}
	audit.Records[0].Process = "" // the deprecated type has only the fields of its release
	var decodedLeaders LeadersResponse
	var decodedAudit AuditResponse
	if err := errors.Join(json.Unmarshal(JSON(leaders), &decodedLeaders), json.Unmarshal(JSON(audit), &decodedAudit)); err != nil {
		t.Fatal(err)
	}
	for name, pair := range map[string][2]proto.Message{
		"decoded leaders": {decodedLeaders.Proto(), leaders},
		"decoded audit":   {decodedAudit.Proto(), audit},
		"LeadersOf":       {LeadersOf(9, []core.Token{token()}, now, expires).Proto(), leaders},
		"AuditRecordOf":   {new(AuditRecordOf(withoutAddress)).Proto(), audit.Records[0]},
		"EventOfRenewal":  {EventOfRenewal(token(), now, expires(held)).Proto().Token, leaders.Tokens[0]},
	} {
		if !proto.Equal(pair[0], pair[1]) {
			t.Errorf("%s: got %v, want %v", name, pair[0], pair[1])
		}
	}
}
