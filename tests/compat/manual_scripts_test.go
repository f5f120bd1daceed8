//go:build compat

package compat_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// A script says how to run the Python or JavaScript blocks that contain a text.
type script struct {
	text          string
	before, after string // what the block leaves out
	output        string // a regular expression; empty: the script must end by itself, with exit code 0
	worker        bool   // it serves the set "orders", and output must match its answer to an order
	onCluster     bool   // otherwise DATABASE_URL names a store in memory
	namesOnly     bool   // the block needs another library, so only its names from our package are looked up
}

var pythonScripts = []script{
	{text: `"backup/nightly"`, before: "def backup(lease): print('ran')", output: "ran\n"},
	{text: `"billing/migrate"`, output: "migrated here\nleading billing/eu under fence"},
	{text: "unittest.TestCase", after: "unittest.main()"},
	{
		text: "post_worker_init", onCluster: true, output: "leading\n", after: "post_worker_init(None); threading.Event().wait()",
		before: "import sys; sys.modules['app'] = sys.modules['__main__']\ndef consume(lease): print('leading'); lease.sleep(60)",
	},
	{
		text: "def lifespan", onCluster: true,
		before: "async def consume(lease): leading.set(); await asyncio.sleep(60)",
		after:  "async def main():\n global leading; leading = asyncio.Event()\n async with lifespan(None): await leading.wait()\nasyncio.run(main())",
	},
	{text: "leadership.Shards(", worker: true, onCluster: true, before: "import sys; sys.argv.append('0')", output: `^served under fence \d`},
	{text: "WSGIGuard(", namesOnly: true}, // It would write to /var/lib; see testdata/marks.
	{text: "apscheduler", namesOnly: true},
	{text: "sqlalchemy", namesOnly: true},
}

var nodeScripts = []script{
	{text: "'backup/nightly'", before: "const backup = () => console.log('ran')", output: "ran\n"},
	{text: "'billing/migrate'", output: "migrated here\nleading billing/eu under fence"},
	{text: "node:test"},
	{
		text: "{ kind: 'tenant' }", onCluster: true, output: "leading\n",
		before: "import { run } from '@omnirelay/leadership'\nconst consume = lease => { console.log('leading'); return lease.sleep(60_000) }",
	},
	{
		text: "'billing/monthly'", onCluster: true, output: `billing \d`,
		before: "import { oncePer } from '@omnirelay/leadership'\nconst bill = (start, fence) => console.log('billing', start.getTime(), fence)",
	},
	{text: "new Shards(", worker: true, onCluster: true, output: `^order \d+\.1$`},
	{text: "new Guard("},
	{text: "fenced(pool", namesOnly: true},
}

// ourNames finds the imports of the package, and the names that Python reads from it.
var ourNames = regexp.MustCompile(`(?m)^(import|from) .*\bleadership\b.*|\bleadership\.\w+`)

// TestScriptsOfTheManual runs the Python and JavaScript blocks of the last release's manual with today's packages.
func TestScriptsOfTheManual(t *testing.T) {
	t.Parallel()
	for language, scripts := range map[string][]script{"python": pythonScripts, "js": nodeScripts} {
		blocks := blocksOf(t, language)
		for _, s := range scripts {
			if !slices.ContainsFunc(blocks, func(b block) bool { return strings.Contains(b.code, s.text) }) {
				t.Errorf("no %s block contains %q; remove that script from this file", language, s.text)
			}
		}
		for _, b := range blocks {
			i := slices.IndexFunc(scripts, func(s script) bool { return strings.Contains(b.code, s.text) })
			if i < 0 {
				t.Errorf("say in this file how to run this block of %s:\n%s", b.page, b.code)
				continue
			}
			t.Run(fmt.Sprintf("%s/%s/%d", language, b.page, i), func(t *testing.T) {
				t.Parallel()
				scripts[i].run(t, language, b.code)
			})
		}
	}
}

func (s script) run(t *testing.T, language, code string) {
	if s.namesOnly {
		code = strings.Join(ourNames.FindAllString(code, -1), "\n")
	}
	dir, env := t.TempDir(), []string{"DATABASE_URL=memory://manual"}
	var c *cluster
	if s.onCluster {
		c = startNode(t)
		env = c.variables()
	}
	line := []string{interpreter(), "-u", filepath.Join(dir, "script.py")}
	if language == "python" {
		must(t, os.Symlink(caller{source: today, language: pythonPackage}.library(t), filepath.Join(dir, "leadership")))
	} else {
		line = []string{"node", "--no-warnings", filepath.Join(dir, "script.mjs")}
		must(t, os.MkdirAll(filepath.Join(dir, "node_modules/@omnirelay"), 0o700))
		must(t, os.Symlink(today.nodePackage(t), filepath.Join(dir, "node_modules/@omnirelay/leadership")))
		must(t, os.Symlink(filepath.Join(today.nodeTools(t), "node_modules/express"), filepath.Join(dir, "node_modules/express")))
	}
	writeFile(t, line[2], s.before+"\n"+code+"\n"+s.after+"\n")
	process := startProgram(t, append(env, "OMNIRELAY_PROGRAM="+today.program(t, "omnirelay")), line...)
	switch {
	case s.worker:
		awaitOrder(t, "http://"+c.awaitAddress("shard/orders/0000")+"/alice", s.output)
		process.Signal(syscall.SIGTERM)
	case s.output != "":
		process.awaitMatch(s.output)
		return
	}
	if process.awaitExit() != 0 {
		t.Errorf("the script failed:\n%s", process.said())
	}
}

// awaitAddress waits until a scope has a leader, and returns the address that the leader has published.
func (c *cluster) awaitAddress(scope string) string {
	c.t.Helper()
	c.awaitLed(scope)
	leaders, err := c.Nodes[0].Leaders()
	must(c.t, err)
	return leaders.ByScope[scope].Address
}
