package config

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"
)

// chosen is a valid block for each store, as one line under registry.
var chosen = map[string]string{
	StoreRaft:     "{store: raft}",
	StoreEtcd:     "{store: etcd, etcd: {endpoints: ['http://127.0.0.1:2379', 'http://127.0.0.1:2389/']}}",
	StorePostgres: "{store: postgres, postgres: {url: 'postgres://mesh@127.0.0.1:5432/mesh?sslmode=disable'}}",
	StoreRedis:    "{store: redis, redis: {address: '127.0.0.1:6379'}}",
	StoreS3:       "{store: s3, s3: {endpoint: 'https://s3.eu-central-1.amazonaws.com', bucket: mesh}}",
}

func registry(text string) string { return least + "    registry: " + text + "\n" }

// The defaults keep the whole failover within five seconds (thirty with S3), with any number of nodes.
func TestEveryStoreHasDefaults(t *testing.T) {
	for store, text := range chosen {
		for n := 1; n <= 9; n++ {
			c, problems := load(registry(text) + "    peers: [" + manyPeers(n) + "]\n")
			if problems != "" {
				t.Fatalf("%s with %d nodes: %s", store, n, problems)
			}
			heartbeat, election := 100*time.Millisecond, 600*time.Millisecond
			if store != StoreRaft {
				heartbeat, election = 200*time.Millisecond, time.Second
			}
			within := 5 * time.Second
			if store == StoreS3 {
				heartbeat, election, within = time.Second, 4*time.Second, 30*time.Second
			}
			if c.HeartbeatInterval != heartbeat || c.ElectionTimeout != election {
				t.Errorf("%s: heartbeat %v, election timeout %v", store, c.HeartbeatInterval, c.ElectionTimeout)
			}
			if bound := c.bothVanish().Sum.Worst; bound >= within {
				t.Errorf("%s: failover may take %v", store, bound)
			}
			if c.Registry.External() != (store != StoreRaft) {
				t.Errorf("%s: external is %t", store, c.Registry.External())
			}
		}
	}
	etcd, _ := load(registry(chosen[StoreEtcd]))
	postgres, _ := load(registry(chosen[StorePostgres]))
	redis, _ := load(registry(chosen[StoreRedis]))
	if etcd.Registry.Etcd.Prefix != "/leadership/demo/" || postgres.Registry.Postgres.Schema != "leadership" || redis.Registry.Redis.Prefix != "/leadership/demo/" {
		t.Errorf("prefixes %+v %+v %+v", etcd.Registry, postgres.Registry, redis.Registry)
	}
}

// What the example shows of each store, uncommented, is a valid block.
func TestExampleBlocksAreValid(t *testing.T) {
	data, err := os.ReadFile("testdata/example.yaml")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile(`(?m)^      # (etcd|postgres|redis|s3):.*\n(?:      #   .*\n)+`)
	comment := regexp.MustCompile(`(?m)^      # `)
	shown := block.FindAllStringSubmatch(string(data), -1)
	if len(shown) != 4 {
		t.Fatalf("%d blocks", len(shown))
	}
	for _, b := range shown {
		text := strings.Replace(string(data), b[0], comment.ReplaceAllString(b[0], "      "), 1)
		text = strings.Replace(text, "store: raft", "store: "+b[1], 1)
		text = strings.NewReplacer("electionTimeout: 600ms", "electionTimeout: 1s", "heartbeatInterval: 100ms", "heartbeatInterval: 200ms").Replace(text)
		if b[1] == StoreS3 {
			text = strings.NewReplacer("electionTimeout: 1s", "electionTimeout: 4s", "heartbeatInterval: 200ms", "heartbeatInterval: 1s",
				"maxElectionWindow: 5s", "maxElectionWindow: 30s").Replace(text)
		}
		c, problems := load(text)
		if problems != "" || c.Registry.Store != b[1] {
			t.Errorf("%s: %s", b[1], problems)
			continue
		}
		// The defaults it shows are the defaults.
		short, _ := load(strings.Replace(least, "demo", "mesh-demo", 1) + "    registry: " + chosen[b[1]] + "\n")
		if c.Registry.Etcd.Prefix != short.Registry.Etcd.Prefix || c.Registry.Postgres.Schema != short.Registry.Postgres.Schema ||
			c.Registry.Redis.Prefix != short.Registry.Redis.Prefix || c.Registry.S3.Prefix != short.Registry.S3.Prefix || c.ElectionTimeout != short.ElectionTimeout || c.HeartbeatInterval != short.HeartbeatInterval {
			t.Errorf("%s: the example shows %+v, the defaults are %+v", b[1], c.Registry, short.Registry)
		}
	}
}

// The timing of S3 follows leaseDuration, and never makes a configuration invalid that sets part of the timing itself.
func TestS3Timing(t *testing.T) {
	for written, want := range map[string]string{
		"":                         "15s 1s 4s 30s",
		"leaseDuration: 2s":        "2s 200ms 1s 5s",
		"leaseDuration: 6s":        "6s 400ms 1.6s 12s",
		"leaseDuration: 1m":        "1m0s 1s 4s 2m0s",
		"electionTimeout: 900ms":   "2s 200ms 900ms 5s",
		"heartbeatInterval: 300ms": "2s 300ms 1s 5s",
		"maxElectionWindow: 6s":    "2s 200ms 1s 6s",
		"renewalLeadTime: 1500ms":  "2s 200ms 1s 5s",
	} {
		c, problems := load(registry(chosen[StoreS3]) + "    " + written + "\n")
		if problems != "" {
			t.Fatalf("%s: %s", written, problems)
		}
		if got := fmt.Sprint(c.LeaseDuration, c.HeartbeatInterval, c.ElectionTimeout, c.MaxElectionWindow); got != want || c.shortWindow() != nil {
			t.Errorf("%s: %s, want %s; %v", written, got, want, c.shortWindow())
		}
	}
}

func TestOtherTimingDoesNotShortenTheCallsOfS3(t *testing.T) {
	for written, want := range map[string]string{ // the timeout, and whether the node warns
		"": "4s false", "leaseDuration: 2s": "1s false", "electionTimeout: 900ms": "900ms false",
		"maxElectionWindow: 1m": "4s true", "renewalLeadTime: 1500ms": "4s true",
		"maxElectionWindow: 1m\n    leaseDuration: 2s":                           "1s false",
		"maxElectionWindow: 1m\n    leaseDuration: 15s\n    electionTimeout: 4s": "4s false",
	} {
		c, problems := load(registry(chosen[StoreS3]) + "    " + written + "\n")
		if problems != "" {
			t.Fatalf("%s: %s", written, problems)
		}
		if got := fmt.Sprint(c.StoreCallTimeout(), strings.Contains(fmt.Sprint(c.Warnings()), "set electionTimeout: 4s")); got != want {
			t.Errorf("%s: %s, want %s", written, got, want)
		}
	}
}

func TestWrittenTimesStay(t *testing.T) {
	c, problems := load(registry(chosen[StoreEtcd])+"    electionTimeout: 900ms\n", "MESH_LEADERSHIP__HEARTBEATINTERVAL=150ms")
	if problems != "" || c.ElectionTimeout != 900*time.Millisecond || c.HeartbeatInterval != 150*time.Millisecond {
		t.Errorf("%v and %v; %s", c.ElectionTimeout, c.HeartbeatInterval, problems)
	}
}

// A store written by the environment alone is as good as one in the file.
func TestStoreFromTheEnvironment(t *testing.T) {
	c, problems := load(least, "MESH_LEADERSHIP__REGISTRY__STORE=etcd", "MESH_LEADERSHIP__REGISTRY__ETCD__ENDPOINTS=[https://a:2379, https://b:2379]",
		"MESH_LEADERSHIP__REGISTRY__ETCD__TLS__CA=ca.pem", "MESH_LEADERSHIP__REGISTRY__ETCD__USERNAME=mesh", "MESH_LEADERSHIP__REGISTRY__ETCD__PASSWORDFILE=secret",
		"MESH_LEADERSHIP__REGISTRY__ETCD__PREFIX=/other/")
	if problems != "" {
		t.Fatal(problems)
	}
	if e := c.Registry.Etcd; len(e.Endpoints) != 2 || e.TLS.CA != "ca.pem" || e.Username != "mesh" || e.Prefix != "/other/" {
		t.Errorf("%+v", e)
	}
	anchor(reflect.ValueOf(c).Elem(), "/etc/mesh")
	if e := c.Registry.Etcd; e.PasswordFile != "/etc/mesh/secret" || e.TLS.CA != "/etc/mesh/ca.pem" || e.TLS.Key != "" {
		t.Errorf("anchored to %+v", e)
	}
}

// Each case is the registry's block, variables besides, and what must be said of them.
func TestRegistryProblems(t *testing.T) {
	long := strings.Repeat("x", 3000)
	for name, tc := range map[string]struct {
		text    string
		environ []string
		want    string
	}{
		"unknown store":         {"{store: raft2}", nil, `node.yaml:8: mesh.leadership.registry.store: "raft2" is unknown; use one of raft, etcd, postgres, redis, s3`},
		"unknown key":           {"{store: etcd, etcd: {endpoints: ['http://h:1'], prefixes: a}}", nil, "registry.etcd.prefixes: unknown key; did you mean prefix?"},
		"block as text":         {"{store: postgres, postgres: text}", nil, `node.yaml:8: mesh.leadership.registry.postgres: "text" is not allowed here; use a mapping with keys such as passwordFile, schema, url`},
		"stray block":           {"{store: redis, redis: {address: 'h:1'}, postgres: {schema: x}}", nil, "node.yaml:8: mesh.leadership.registry.postgres: is set, but registry.store is redis; set registry.store: postgres, or remove this block"},
		"empty stray block":     {"{store: raft, etcd: {}}", nil, "registry.etcd: is set, but registry.store is raft"},
		"block without store":   {"{etcd: {endpoints: ['http://h:1']}}", nil, "registry.etcd: is set, but registry.store is raft; set registry.store: etcd"},
		"stray variable":        {"{store: raft}", []string{"MESH_LEADERSHIP__REGISTRY__REDIS__TLS__CA=x"}, "environment MESH_LEADERSHIP__REGISTRY__REDIS__TLS__CA: mesh.leadership.registry.redis: is set, but registry.store is raft"},
		"no endpoints":          {"{store: etcd}", nil, "node.yaml:8: mesh.leadership.registry.etcd.endpoints: is missing; list one or more"},
		"endpoint":              {"{store: etcd, etcd: {endpoints: ['h:2379']}}", nil, `registry.etcd.endpoints[0]: "h:2379" is not a valid endpoint; use http:// or https:// with a host and port`},
		"endpoint without port": {"{store: etcd, etcd: {endpoints: ['http://h']}}", nil, `"http://h" is not a valid endpoint`},
		"endpoint with path":    {"{store: etcd, etcd: {endpoints: ['http://h:1/v3']}}", nil, "has a path, query or fragment"},
		"endpoint with user":    {"{store: etcd, etcd: {endpoints: ['http://u@h:1']}}", nil, "endpoints[0]: contains credentials; put the user name and the password file"},
		"mixed endpoints":       {"{store: etcd, etcd: {endpoints: ['http://h:1', 'https://h:2']}}", nil, "endpoints: http and https are mixed"},
		"tls without https":     {"{store: etcd, etcd: {endpoints: ['http://h:1'], tls: {ca: x}}}", nil, "registry.etcd.tls: is set, but the endpoints are http"},
		"half a pair":           {"{store: etcd, etcd: {endpoints: ['https://h:1'], tls: {cert: x}}}", nil, "registry.etcd.tls: has only one of cert and key; set both or neither"},
		"user alone":            {"{store: etcd, etcd: {endpoints: ['http://h:1'], username: u}}", nil, "registry.etcd.passwordFile: is missing"},
		"password alone":        {"{store: etcd, etcd: {endpoints: ['http://h:1'], passwordFile: p}}", nil, "registry.etcd.username: is missing"},
		"prefix":                {"{store: etcd, etcd: {endpoints: ['http://h:1'], prefix: mesh}}", nil, `registry.etcd.prefix: "mesh" is not a valid prefix`},
		"everything":            {"{store: etcd, etcd: {endpoints: ['http://h:1'], prefix: /}}", nil, `registry.etcd.prefix: "/" is not a valid prefix`},
		"no prefix":             {"{store: redis, redis: {address: 'h:1', prefix: ''}}", nil, "registry.redis.prefix: is empty"},
		"long prefix":           {"{store: redis, redis: {address: 'h:1', prefix: /" + long + "/}}", nil, "is not a valid prefix"},
		"no url":                {"{store: postgres}", nil, "node.yaml:8: mesh.leadership.registry.postgres.url: is missing; use postgres://"},
		"no url of postgres":    {"{store: postgres, postgres: {url: 'http://h/db'}}", nil, "registry.postgres.url: is not a PostgreSQL URL; use postgres://user@host:5432/database"},
		"no database":           {"{store: postgres, postgres: {url: 'postgres://h'}}", nil, "url: has no host, no database or invalid options"},
		"no host":               {"{store: postgres, postgres: {url: 'postgres:///db'}}", nil, "url: has no host, no database"},
		"schema":                {"{store: postgres, postgres: {url: 'postgres://h/db', schema: 'A-b'}}", nil, `registry.postgres.schema: "A-b" is not a valid schema name`},
		"schema of postgres":    {"{store: postgres, postgres: {url: 'postgres://h/db', schema: pg_x}}", nil, `"pg_x" is not a valid schema name`},
		"no address":            {"{store: redis}", nil, "registry.redis.address: is missing; use host:port"},
		"address":               {"{store: redis, redis: {address: 'redis://h:1'}}", nil, `registry.redis.address: "redis://h:1" is not a valid address`},
		"db":                    {"{store: redis, redis: {address: 'h:1', db: -1}}", nil, "registry.redis.db: -1 is out of range; use 0 to 1023"},
		"tls without authority": {"{store: redis, redis: {address: 'h:1', tls: {cert: a, key: b}}}", nil, "registry.redis.tls.ca: is missing"},
		"object storage":        {"{store: s3, s3: {endpoint: 's3://mesh', bucket: mesh}}", nil, `registry.s3.endpoint: "s3://mesh" is not a valid endpoint; use http:// or https:// with a host and port, such as https://s3`},
		"no bucket":             {"{store: s3, s3: {endpoint: 'https://h'}}", nil, "registry.s3.bucket: is missing; set it to an existing bucket"},
		"bucket":                {"{store: s3, s3: {endpoint: 'https://h', bucket: B}}", nil, `registry.s3.bucket: "B" is not a valid bucket name`},
		"region":                {"{store: s3, s3: {endpoint: 'https://h', bucket: mesh, region: 'EU 1'}}", nil, `registry.s3.region: "EU 1" is not a valid region`},
		"access key alone":      {"{store: s3, s3: {endpoint: 'https://h', bucket: mesh, accessKey: k}}", nil, "registry.s3: has only one of accessKey and secretKeyFile"},
		"two access keys":       {"{store: s3, s3: {endpoint: 'https://h', bucket: mesh, accessKey: k, accessKeyFile: f, secretKeyFile: s}}", nil, "registry.s3.accessKeyFile: is set together with accessKey"},
		"heartbeat too slow":    {chosen[StoreRedis] + "\n    electionTimeout: 600ms", nil, "node.yaml:9: mesh.leadership.electionTimeout: with a heartbeat every 200ms"},
		"window too short":      {chosen[StoreRedis] + "\n    maxElectionWindow: 4s", nil, "maxElectionWindow: 4s is shorter than the 4.61s that failover may take: heartbeat timeout 2s, heartbeat polling delay 200ms, lease expiry 2s"},
	} {
		t.Run(name, func(t *testing.T) {
			_, got := load(registry(tc.text), tc.environ...)
			if !strings.Contains(got, tc.want) || strings.Contains(got, "\n") {
				t.Errorf("have\n%s\nwant one problem that contains\n%s", got, tc.want)
			}
		})
	}
}

// Whatever is wrong around it, a password is never repeated.
func TestPasswordsAreNotRepeated(t *testing.T) {
	const secret = "hunter2"
	for i, text := range []string{
		"{store: postgres, postgres: {url: 'postgres://u:hunter2@h/db'}}",
		"{store: postgres, postgres: {url: 'postgres://u:hunter2@h'}}",
		"{store: postgres, postgres: {url: 'postgres://u:hunter2@h:x y/%%'}}",
		"{store: postgres, postgres: {url: 'postgres://h/db?password=hunter2'}}",
		"{store: postgres, postgres: {url: 'host=h user=u password=hunter2'}}",
		"{store: postgres, postgres: 'postgres://u:hunter2@h/db'}",
		"{store: postgres, postgres: 'user=u password = hunter2'}",
		"'postgres://u:hunter2@h/db'",
		"{store: postgres, postgres: {url: 'postgres://h/db', password: hunter2}}",
		"{store: etcd, etcd: {endpoints: ['http://u:hunter2@h:1']}}",
		"{store: etcd, etcd: {endpoints: ['h://u:hunter2@h']}}",
		"{store: etcd, etcd: {endpoints: 'http://u:hunter2@h:1'}}",
		"{store: redis, redis: {address: 'redis://:hunter2@h:1'}}",
		"{store: redis, redis: {address: 'redis://:hun/ter2@h:1', prefix: 'redis://u:hunter2@h'}}",
		"{store: 'redis://:hunter2@h:1'}",
	} {
		_, got := load(registry(text))
		if got == "" || strings.Contains(got, secret) || strings.Contains(got, "ter2") {
			t.Errorf("%d: %s", i, got)
		}
	}
	for _, setting := range []string{"POSTGRES__URL=postgres://u:hunter2@h/db", "POSTGRES__PASSWORD=hunter2", "POSTGRES=u:hunter2@h", "REDIS__PASSWORD=hunter2"} {
		_, got := load(registry("{store: raft}"), "MESH_LEADERSHIP__REGISTRY__"+setting)
		if got == "" || strings.Contains(got, secret) {
			t.Errorf("%s: %s", setting, got)
		}
	}
}
