package devcluster

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/member/witness"
)

// maxSocketPath is the longest path that a Unix socket may have, in bytes.
const maxSocketPath = 100

// serveWitness runs a witness for this machine's members until stop is called, and names its socket in the cluster file.
func (c *devCluster) serveWitness(file *client.Cluster) (stop func(), err error) {
	if !witness.Supported {
		return func() {}, nil
	}
	dir, err := filepath.Abs(filepath.Dir(c.Path()))
	if err != nil {
		return nil, err
	}
	socket, removeDir := filepath.Join(dir, "witness.sock"), func() error { return nil }
	if len(socket) > maxSocketPath {
		if dir, err = os.MkdirTemp("", "leaderd"); err != nil {
			return nil, err
		}
		socket, removeDir = filepath.Join(dir, "witness.sock"), func() error { return os.RemoveAll(dir) }
	}
	listener, err := witness.Listen(socket)
	if err != nil {
		return nil, errors.Join(err, removeDir())
	}
	file.Witness = socket
	cluster := witness.Cluster{Endpoints: file.Endpoints(), CA: c.TLS("ca.pem")}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		(&witness.Server{Report: cluster.Report, Logger: slog.New(slog.DiscardHandler)}).Serve(ctx, listener)
		_ = removeDir() // at worst a temporary directory stays
	}()
	return func() { cancel(); <-ended }, nil
}
