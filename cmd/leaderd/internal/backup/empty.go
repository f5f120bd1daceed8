package backup

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// emptyRequestID is the request id that bootstraps the registry of [RestoreEmpty].
const emptyRequestID = "restore/empty"

// RestoreEmpty is like [Restore], but restores a registry without scopes or jobs. The nodes then find a log, so they bootstrap
// no cluster and do not ask for earlier backups. Nothing remains that would permit a later empty start.
func RestoreEmpty(ctx context.Context, out io.Writer, configs []*config.Config, above uint64) error {
	c := configs[0]
	// The entry has no time and no random id, because every Raft node must get the same registry.
	bootstrap := &logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: c.ClusterID, FormationMembers: c.FormationMembers}}}
	activate := registry.ActivateCommand(registry.ProtocolVersion)
	bootstrap.RequestId, activate.RequestId = emptyRequestID, emptyRequestID+"/activate"
	entry, err := proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{bootstrap, activate}})
	if err != nil {
		return err
	}
	g := registry.New(0)
	if _, err := g.Apply(1, 1, entry); err != nil {
		return err
	}
	var encoded bytes.Buffer
	if _, err := (&StoredLog{Registry: g}).Encode(ctx, &encoded); err != nil {
		return err
	}
	b := &File{path: "the empty registry", file: memoryFile{bytes.NewReader(encoded.Bytes())}, Registry: g}
	fmt.Fprintf(out, "Cluster %s starts empty, so finished jobs can run again. Its backups stay in their place.\n", c.ClusterID)
	return install(ctx, out, configs, b, above)
}

// startedEmpty reports whether a registry comes from [RestoreEmpty], for as long as it keeps the reply to its first request.
func startedEmpty(s *logpb.State) bool {
	return slices.ContainsFunc(s.Replies, func(r *logpb.Reply) bool { return r.RequestId == emptyRequestID })
}

type memoryFile struct{ *bytes.Reader }

func (memoryFile) Close() error { return nil }
