package gossip

import (
	"errors"
	"fmt"

	"github.com/hashicorp/memberlist"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/nodepb"
)

// profile is what a member says of itself in one life.
func (s *Settings) profile(clusterID string, http3 bool, life uint64) *nodepb.Profile {
	return &nodepb.Profile{ClusterId: clusterID, Role: s.Role, Region: s.Region, MeshVersion: s.MeshVersion, Http3: http3, Labels: s.Labels, Life: life}
}

// CheckProfileSize refuses settings by which a member would say more of itself than fits.
func (s *Settings) CheckProfileSize(clusterID string, http3 bool) error {
	return checkSize(proto.Size(s.profile(clusterID, http3, 1))) // every life takes the same room
}

func checkSize(bytes int) error {
	if bytes > memberlist.MetaMaxSize {
		return fmt.Errorf("the node's gossip profile has %d bytes; shorten or remove labels so that it has at most %d", bytes, memberlist.MetaMaxSize)
	}
	return nil
}

// readProfile reads what a member says of itself, this one or another. Fields that this version
// does not know are passed over.
func readProfile(data []byte) (*nodepb.Profile, error) {
	p := &nodepb.Profile{}
	if err := checkSize(len(data)); err != nil {
		return nil, fmt.Errorf("profile: %w", err)
	}
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(data, p); err != nil {
		return nil, fmt.Errorf("profile: %w", err)
	}
	err := errors.Join(
		core.CheckMemberID("profile: clusterId", p.ClusterId), core.CheckMemberID("profile: role", p.Role),
		core.CheckText("profile: region", p.Region, core.MaxMemberID), core.CheckText("profile: meshVersion", p.MeshVersion, core.MaxMemberID),
		core.CheckLabels("profile: labels", p.Labels))
	if err == nil && p.Life == 0 {
		err = errors.New("profile: the incarnation id is missing")
	}
	return p, err
}
