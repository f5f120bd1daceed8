package config

import (
	"fmt"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestExampleShowsTheDefaultsOfGossip(t *testing.T) {
	c, err := Load("testdata/example.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	g, d := c.Gossip, Default().Gossip
	if g.Interval != d.Interval || g.Fanout != d.Fanout || g.ProbeInterval != d.ProbeInterval || g.ProbeTimeout != d.ProbeTimeout || g.Suspicion != d.Suspicion ||
		g.WatchPeriod != d.WatchPeriod || g.WatchMisses != d.WatchMisses ||
		g.Role != d.Role || g.MeshVersion != d.MeshVersion || g.Plaintext != d.Plaintext {
		t.Errorf("the example shows other defaults than Default: %+v", g)
	}
}

const gossiping = "  gossip:\n    listen: 127.0.0.1:7414\n    keyFile: keys\n"

func TestWithoutABlockThereIsNoGossip(t *testing.T) {
	c, problems := load(least)
	if problems != "" || c.Gossip.Enabled {
		t.Errorf("enabled %v, problems %s", c.Gossip.Enabled, problems)
	}
}

func TestGossipIsReadAndDerived(t *testing.T) {
	c, problems := load(least+"    labels: {zone: a}\n"+gossiping+"    seeds: [127.0.0.1:7424]\n    region: eu-1\n    watchPeriod: 50ms\n",
		"MESH_GOSSIP__FANOUT=5", "mesh_gossip__minmeshversion=1.2", "MESH_GOSSIP__SEEDS=[a:1, b:2]")
	if problems != "" {
		t.Fatal(problems)
	}
	g := c.Gossip
	if !g.Enabled || g.Fanout != 5 || g.MinMeshVersion != "1.2" || strings.Join(g.Seeds, " ") != "a:1 b:2" || g.Region != "eu-1" ||
		g.WatchPeriod != 50*time.Millisecond || g.WatchMisses != 3 || g.Role != "node" || g.Labels["zone"] != "a" {
		t.Errorf("%+v", g)
	}
	anchor(reflect.ValueOf(c).Elem(), "/etc/mesh")
	if want := filepath.Join("/etc/mesh", "keys"); c.Gossip.KeyFile != want {
		t.Errorf("keyFile %q, want %q", c.Gossip.KeyFile, want)
	}
	c, problems = load(least + gossiping + "    enabled: false\n    fanout: 999\n")
	if problems != "" || c.Gossip.Enabled {
		t.Errorf("switched off: enabled %v, problems %s", c.Gossip.Enabled, problems)
	}
	if c, problems = load(least, "MESH_GOSSIP__LISTEN=127.0.0.1:1", "MESH_GOSSIP__PLAINTEXT=true"); problems != "" || !c.Gossip.Enabled {
		t.Errorf("by the environment alone: enabled %v, problems %s", c.Gossip.Enabled, problems)
	}
}

// Each case is what is appended to a good block, and what each problem must say.
func TestGossipProblems(t *testing.T) {
	long := strings.Repeat("x", 250)
	for name, tc := range map[string]struct {
		text, env string
		want      []string
	}{
		"unknown key":      {text: "    sseds: []\n", want: []string{"node.yaml:11: mesh.gossip.sseds: unknown key; did you mean seeds?"}},
		"unknown variable": {env: "MESH_GOSSIP__FANOUTS=3", want: []string{"environment MESH_GOSSIP__FANOUTS: does not match any setting; did you mean fanout?"}},
		"wrong variable":   {env: "MESH_GOSSIP__FANOUT=99", want: []string{"environment MESH_GOSSIP__FANOUT: mesh.gossip.fanout: 99 is out of range; use 1 to 16"}},
		"several at once": {text: "    interval: 1ms\n    suspicion: 0\n    region: 'a b'\n    minMeshVersion: latest\n",
			want: []string{"node.yaml:11: mesh.gossip.interval: 1ms is out of range; use 10ms to 1m0s", "node.yaml:12: mesh.gossip.suspicion: 0 is out of range",
				`node.yaml:13: mesh.gossip.region: "a b" has a byte`, `node.yaml:14: mesh.gossip.minMeshVersion: "latest" is not a valid version; use up to three numbers`}},
		"probe timeout": {text: "    probeTimeout: 2s\n", want: []string{"probeTimeout: 2s is out of range; use 10ms to 999ms"}},
		"seed":          {text: "    seeds: ['a']\n", want: []string{`seeds[0]: "a" is not a valid address`}},
		"both keys":     {text: "    plaintext: true\n", want: []string{"mesh.gossip.plaintext: is true, but keyFile is set; remove one of them"}},
		"metadata":      {text: "    labels: {a: " + long + ", b: " + long + "}\n", want: []string{"mesh.gossip.labels: the node's gossip profile has 548 bytes", "at most 512"}},
		"no key":        {env: "MESH_GOSSIP__KEYFILE=", want: []string{"mesh.gossip.keyFile: is empty"}},
		"taken":         {env: "MESH_GOSSIP__LISTEN=127.0.0.1:7413", want: []string{"127.0.0.1:7413 is also the address of mesh.leadership.listeners.peer"}},
		"everywhere":    {env: "MESH_GOSSIP__LISTEN=:7414", want: []string{"mesh.gossip.advertise: is missing; set it to the host:port at which other members reach this node"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, got := load(least+gossiping+tc.text, tc.env)
			for _, want := range tc.want {
				if !strings.Contains(got, want) {
					t.Errorf("have\n%s\nwant it to contain\n%s", got, want)
				}
			}
			if strings.Count(got, "\n") >= len(tc.want) {
				t.Errorf("more lines than problems:\n%s", got)
			}
		})
	}
}

func TestPlaintextOnlyOnLoopback(t *testing.T) {
	for listen, want := range map[string]string{
		"127.0.0.1:1": "", "'[::1]:1'": "",
		"10.0.0.1:1":  `mesh.gossip.plaintext: is true, but "10.0.0.1:1" is not a loopback address; set keyFile`,
		"localhost:1": "is not a loopback address", // a name may lead anywhere
	} {
		_, got := load(least + "  gossip: {listen: " + listen + ", plaintext: true}\n")
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: have %q, want %q", listen, got, want)
		}
	}
}

// Configurations of release 1.0 may have these two keys.
func TestARemovedGossipKeyIsRefusedWithItsRemedy(t *testing.T) {
	const gossip = "  gossip: {listen: \"127.0.0.1:7414\", plaintext: true%s}\n"
	for key, value := range map[string]string{"retransmit": "4", "pushPullInterval": "15s"} {
		_, problems := load(least + fmt.Sprintf(gossip, ", "+key+": "+value))
		if want := "mesh.gossip." + key + ": unknown key; remove it"; !strings.Contains(problems, want) {
			t.Errorf("got %q, want %q", problems, want)
		}
		_, problems = load(least+fmt.Sprintf(gossip, ""), "MESH_GOSSIP__"+strings.ToUpper(key)+"="+value)
		if want := "does not match any setting; remove it"; !strings.Contains(problems, want) {
			t.Errorf("%s in the environment: got %q, want %q", key, problems, want)
		}
	}
}
