package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/cmd/omnirelay/internal/provision"
)

func TestTheRenewalHintNamesTheFileThatExists(t *testing.T) {
	dir := t.TempDir()
	a := &asker{cluster: &client.Cluster{CA: filepath.Join(dir, provision.CACertFile)}}
	for _, file := range []string{"node-a.pem", "a.pem"} { // from cert issue node, and from init
		if err := os.WriteFile(filepath.Join(dir, file), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if hint := a.howToRenew("a.pem"); !strings.Contains(hint, "rotate "+file+" ") {
			t.Errorf("with %s, the hint is %s", file, hint)
		}
	}
}
