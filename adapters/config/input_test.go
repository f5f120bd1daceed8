package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestAVariableTakesEffectOrIsNamed(t *testing.T) {
	const rename = "rename it to MESH_LEADERSHIP__LEASEDURATION"
	for _, tc := range []struct{ environ, problem, warning string }{
		{environ: "MESH_LEADERSHIP_LEASEDURATION=1s", problem: rename},
		{environ: "MESH_LEADERSHIP_LEASE_DURATION=1s", problem: rename},
		{environ: "Mesh__Leadership__LeaseDuration=1s", problem: rename},
		{environ: "mesh.leadership.leaseDuration=1s", problem: rename},
		{environ: "\uFEFFMESH_LEADERSHIP__LEASEDURATION=1s", problem: `"\ufeffMESH_`},
		{environ: "MESH_GOSSIP_KEY_FILE=k", problem: "MESH_GOSSIP__KEYFILE"},
		{environ: "MESH_LEADERSHIP_REGISTRY_S3_BUCKET=b", problem: "MESH_LEADERSHIP__REGISTRY__S3__BUCKET"},
		{environ: "MESH_LEADERSHIP__SCOPES=[global-control] [b]", problem: "invalid YAML"},
		{environ: "MESH_LEADERSHIP__SCOPES=[global-control]\n---\n[b]", problem: "invalid YAML"},
		{environ: "MESH_LEADERSHIP_NODEID=a|MESH_LEADERSHIP__NODEID=a", warning: "MESH_LEADERSHIP_NODEID: is ignored"},
		{environ: "MESH_LEADERSHIP_TTL=1s", warning: "MESH_LEADERSHIP_TTL: is ignored"},
		{environ: "MESH_LEADERSHIP__DATADIR=/data\r", warning: `contains "\r"`},
		{environ: "MESH_LEADERSHIP__DATADIR=~/data", warning: `contains "~/"`},
		{environ: "MESH_LEADERSHIP__DATADIR=/data/${POD}", warning: `contains "${"`},
		{environ: "MESH_LEADERSHIP__TOKENS__LIFETIME=2h", warning: "tokens.lifetime: has no effect"},
		{environ: "MESH_LEADERSHIP_SERVICE_HOST=a|MESH_LEADERSHIP_PORT=a|MESH_GOSSIP_PORT_7411_TCP_ADDR=a|MESH_ID=a"},
	} {
		c, problems := load(least, strings.Split(tc.environ, "|")...)
		if (problems == "") != (tc.problem == "") || !strings.Contains(problems, tc.problem) {
			t.Errorf("%q: got the problems %q, want %q", tc.environ, problems, tc.problem)
		}
		if warnings := c.Warnings().Error(); (warnings == "") != (tc.warning == "") || !strings.Contains(warnings, tc.warning) {
			t.Errorf("%q: got the warnings %q, want %q", tc.environ, warnings, tc.warning)
		}
	}
}

func TestTheVariableOfASettingOverridesThatOfItsBlockInAnyCase(t *testing.T) {
	c, problems := load(least, "mesh_leadership__log={level: warn}", "MESH_LEADERSHIP__LOG__LEVEL=debug")
	if problems != "" || c.Log.Level != "debug" {
		t.Errorf("got the level %s, %s", c.Log.Level, problems)
	}
}

func TestAFileInAnotherEncodingIsReadOrRefusedByName(t *testing.T) {
	var utf16 []byte
	for _, b := range []byte(strings.ReplaceAll(least, "\n", "\r\n")) {
		utf16 = append(utf16, b, 0)
	}
	for text, want := range map[string]string{
		"\xff\xfe" + string(utf16):      "",
		"# header\n" + "\uFEFF" + least: "line 2 starts with an invisible byte order mark",
		string(utf16):                   "UTF-16 without a byte order mark",
	} {
		path := filepath.Join(t.TempDir(), "node.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := Load(path, nil)
		problems, _ := errors.AsType[Problems](err)
		if want == "" && (err != nil || c.NodeID != "node-1") || !strings.Contains(problems.Error(), want) {
			t.Errorf("%.20q: got %v, want %q", text, err, want)
		}
	}
}

func TestASyntaxErrorNamesWhatWasPastedIn(t *testing.T) {
	for text, want := range map[string]string{
		"# a\u00A0b\n" + strings.Replace(least, "clusterId: ", "clusterId:\u00A0", 1): `line 5 contains "\u00a0"`,
		"```yaml\n" + least + "```\n": "line 1 contains \"```\"",
	} {
		if _, problems := load(text); !strings.Contains(problems, want) {
			t.Errorf("got %q, want %q", problems, want)
		}
	}
}

// The memory that is allocated stands for the work, because it does not depend on the machine's speed.
func TestManyMistakesCostLittleMoreThanReadingThem(t *testing.T) {
	var keys strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&keys, "    key%d: 1\n", i)
	}
	const stopped = "stopped after 1000 problems"
	long := strings.Repeat("0", 5_000)
	for text, want := range map[string]string{
		"    scopes: [" + strings.Repeat("[],", 20_000) + "]": stopped,
		"    scopes: [" + strings.Repeat("a,", 20_000) + "]":  stopped,
		keys.String(): stopped,
		"    ? " + strings.Repeat("a.", 20_000) + "\n    : 1":                          "has 40000 bytes",
		"    shards: [{namespace: " + long + `, from: "00000", to: "99999"}]`:          "shards[0]",
		"    shards: [{namespace: a, from: " + long + "00000, to: " + long + "99999}]": "from has 5005 characters",
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, problems := parse("node.yaml", []byte(least+text), nil)
		runtime.ReadMemStats(&after)
		if len(problems) > maxProblems+1 || !strings.Contains(problems.Error(), want) {
			t.Errorf("%.30q: got %d problems, %.200q; want %q", text, len(problems), problems.Error(), want)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > 150<<20 {
			t.Errorf("%.30q: allocated %d MiB", text, used>>20)
		}
	}
}
