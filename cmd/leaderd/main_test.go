package main

import (
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/omnirelay/leadership/internal/network/transport"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"leaderd": main})
}

// TestScripts tells what the commands say and do, one story a file. Each finds certificates
// of the cluster demo, for node-1, node-2 and worker-1, the authority of another cluster, and
// in $TAKEN an address where somebody listens.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{Dir: "testdata", Setup: func(env *testscript.Env) error {
		taken, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		env.Defer(func() { _ = taken.Close() })
		env.Setenv("TAKEN", taken.Addr().String())
		path := func(name string) string { return filepath.Join(env.WorkDir, name) }
		ca, err := transport.NewAuthority("demo")
		if err != nil {
			return err
		}
		other, err := transport.NewAuthority("demo")
		if err != nil {
			return err
		}
		for _, id := range []transport.Identity{{Kind: transport.KindNode, Name: "node-1"}, {Kind: transport.KindNode, Name: "node-2"}, {Kind: transport.KindMember, Name: "worker-1"}} {
			pair, err := ca.Issue(transport.Request{Identity: id, Until: time.Now().Add(time.Hour)})
			if err != nil {
				return err
			}
			if err := pair.Save(path(id.Name+".pem"), path(id.Name+"-key.pem")); err != nil {
				return err
			}
		}
		return errors.Join(ca.Save(path("ca.pem"), path("ca-key.pem")), other.Save(path("other-ca.pem"), path("other-ca-key.pem")))
	}})
}
