//go:build setup

package clients_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// Each of these files makes the lookup of the name "localhost" take longer than the TTL, once its interpreter loads it.
var slowLookups = map[string]string{
	"sitecustomize.py": `import socket, time
real = socket.getaddrinfo
def slow(host, *args, **options):
    time.sleep(2.5 if host == "localhost" else 0)
    return real(host, *args, **options)
socket.getaddrinfo = slow
`,
	"slow.cjs": `const dns = require('node:dns'), { setTimeout: delay } = require('node:timers/promises')
for (const api of [dns, dns.promises]) {
  const real = api.lookup
  api.lookup = (...args) => delay(2500).then(() => real(...args))
}
`,
}

func TestMembersLeadWhileLookupsAreSlow(t *testing.T) {
	t.Parallel()
	inEachLanguage(t, func(t *testing.T, language string) {
		c, dir := harness.New(t, harness.Options{Nodes: 1, Settings: grants}), t.TempDir()
		for name, text := range slowLookups {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		w := &worker{t: t, id: "a"}
		cluster := w.writeCluster(c, func(address string) string { return strings.Replace(address, "127.0.0.1", "localhost", 1) })
		w.start(language, []string{languages[language], "run", "billing", ttl}, "OMNIRELAY_CLUSTER="+cluster, "OMNIRELAY_WITNESS=off",
			"PYTHONPATH=../../clients/python/src:"+dir, "NODE_OPTIONS=--require="+filepath.Join(dir, "slow.cjs"))
		w.awaitStep("act", 1)
	})
}
