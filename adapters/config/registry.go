package config

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"time"
)

// The stores that can keep the registry.
const (
	StoreRaft     = "raft"
	StoreEtcd     = "etcd"
	StorePostgres = "postgres"
	StoreRedis    = "redis"
	StoreS3       = "s3"
)

// Stores lists the valid values of the setting registry.store.
var Stores = []string{StoreRaft, StoreEtcd, StorePostgres, StoreRedis, StoreS3}

const (
	// An external store is asked whether the registrar lives, where raft's replicas
	// tell each other: fewer beats spare it, and a longer silence allows for its delays.
	storeHeartbeat       = 200 * time.Millisecond
	storeElectionTimeout = time.Second

	// Object storage answers in 100 to 200 ms and charges for each request.
	s3LeaseDuration = 15 * time.Second
	s3Heartbeat     = time.Second
)

// ownTiming lists the settings that turn the defaults of S3 off. A value that was chosen to fit the general defaults could be
// invalid with those.
var ownTiming = []string{"heartbeatInterval", "electionTimeout", "maxElectionWindow", "renewalLeadTime"}

// deriveStoreTiming sets the timing that suits an external store, unless it was written.
func (c *Config) deriveStoreTiming() {
	if !c.Registry.External() {
		return
	}
	if !c.written("heartbeatInterval") {
		c.HeartbeatInterval = storeHeartbeat
	}
	if !c.written("electionTimeout") {
		c.ElectionTimeout = storeElectionTimeout
	}
	if c.Registry.Store != StoreS3 || slices.ContainsFunc(ownTiming, c.written) {
		return
	}
	if !c.written("leaseDuration") {
		c.LeaseDuration = s3LeaseDuration
	}
	c.HeartbeatInterval, c.ElectionTimeout = c.s3Timing()
	c.MaxElectionWindow = min(max(2*c.LeaseDuration, c.MaxElectionWindow), time.Hour)
}

// s3Timing returns the defaults of S3.
func (c *Config) s3Timing() (heartbeat, electionTimeout time.Duration) {
	heartbeat = s3Heartbeat
	if c.written("leaseDuration") {
		heartbeat = min(max(c.LeaseDuration/15, storeHeartbeat), s3Heartbeat).Truncate(time.Millisecond)
	}
	return heartbeat, max(4*heartbeat, storeElectionTimeout)
}

// StoreCallTimeout returns how long a call of the store may take. That is electionTimeout, unless another setting has lowered the
// default of S3.
func (c *Config) StoreCallTimeout() time.Duration {
	if c.Registry.Store != StoreS3 || c.written("electionTimeout") {
		return c.ElectionTimeout
	}
	_, usual := c.s3Timing()
	return max(usual, c.ElectionTimeout)
}

// warnOfS3Timing is needed because a registrar resigns after an electionTimeout without an answer, however long a call may take.
func (c *Config) warnOfS3Timing(j judge) {
	if i := slices.IndexFunc(ownTiming, c.written); i >= 0 {
		j.refuseIf(c.StoreCallTimeout() > c.ElectionTimeout, ownTiming[i], "lowers electionTimeout from S3's default of %v to %v, so slow requests "+
			"can depose the registrar; set electionTimeout: %[1]v and leaseDuration: %[3]v, or electionTimeout: %[2]v for a server nearby",
			c.StoreCallTimeout(), c.ElectionTimeout, max(c.LeaseDuration, s3LeaseDuration))
	}
}

// Registry says where the registry is kept, the same on every node. Only the block
// of the chosen store may be written.
type Registry struct {
	Store    string   `yaml:"store"`
	Etcd     Etcd     `yaml:"etcd"`
	Postgres Postgres `yaml:"postgres"`
	Redis    Redis    `yaml:"redis"`
	S3       S3       `yaml:"s3"`
}

// External tells whether another server than the nodes keeps the registry.
func (r *Registry) External() bool { return r.Store != StoreRaft }

// Etcd names an etcd cluster.
type Etcd struct {
	Endpoints    []string `yaml:"endpoints" is:"etcd" need:"list one or more, such as [http://127.0.0.1:2379]"` // http or https URLs, all of one kind
	Prefix       string   `yaml:"prefix" is:"prefix"`                                                           // of every key, with a slash at both ends
	Username     string   `yaml:"username"`
	PasswordFile string   `yaml:"passwordFile" file:"yes"`
	TLS          TLS      `yaml:"tls"` // for https; not written: the system's authorities, and no certificate
}

// Postgres names a database.
type Postgres struct {
	URL          string `yaml:"url" is:"database" need:"use postgres://user@host:5432/database"` // postgres://user@host:port/database?options, without a password
	PasswordFile string `yaml:"passwordFile" file:"yes"`
	Schema       string `yaml:"schema" is:"schema"`
}

// Redis names a single Redis server.
type Redis struct {
	Address      string `yaml:"address" is:"address" need:"use host:port, such as 127.0.0.1:6379"` // host:port
	Username     string `yaml:"username"`
	PasswordFile string `yaml:"passwordFile" file:"yes"`
	DB           int    `yaml:"db" in:"0 to 1023"`
	Prefix       string `yaml:"prefix" is:"prefix"` // as etcd's
	TLS          TLS    `yaml:"tls"`                // with at least its ca it turns TLS on
}

// S3 names a place in object storage: Amazon's, or another's that speaks its protocol.
type S3 struct {
	Endpoint      string `yaml:"endpoint" is:"s3" need:"use a URL such as https://s3.eu-central-1.amazonaws.com"` // an http or https URL
	Region        string `yaml:"region" is:"s3 region"`                                                           // of the bucket; not written: it is asked for
	Bucket        string `yaml:"bucket" is:"bucket" need:"set it to an existing bucket"`
	Prefix        string `yaml:"prefix" is:"prefix"`       // as etcd's, but objects' names do not begin with a slash
	AccessKey     string `yaml:"accessKey"`                // neither this nor the secret: what the environment, ~/.aws or the machine's role offers
	AccessKeyFile string `yaml:"accessKeyFile" file:"yes"` // instead of AccessKey, so that the key can be rotated
	SecretKeyFile string `yaml:"secretKeyFile" file:"yes"`
	TLS           TLS    `yaml:"tls"` // for https; not written: the system's authorities
}

// derive sets what was not written itself.
func (r *Registry) derive(clusterID string) {
	for _, prefix := range []*string{&r.Etcd.Prefix, &r.Redis.Prefix, &r.S3.Prefix} {
		*prefix = cmp.Or(*prefix, "/leadership/"+clusterID+"/")
	}
	r.Postgres.Schema = cmp.Or(r.Postgres.Schema, "leadership")
}

// strayBlocks are problems with blocks of stores that were not chosen: who wrote one
// believes that it counts.
func (c *Config) strayBlocks() (found Problems) {
	chosen := c.Registry.Store
	for _, store := range Stores[1:] {
		key := rootKey + ".registry." + store
		if variable, written := c.read.writers[key]; written && store != chosen && slices.Contains(Stores, chosen) {
			found = append(found, Problem{Env: variable, Key: key, What: "is set, but registry.store is " + chosen, Want: "set registry.store: " + store + ", or remove this block"})
		}
	}
	return found
}

// Secrets returns the paths of the chosen store's password file and TLS files, and the name of the password file's setting.
func (r *Registry) Secrets() (passwordKey, passwordFile string, tls TLS) {
	switch r.Store {
	case StoreEtcd:
		return "passwordFile", r.Etcd.PasswordFile, r.Etcd.TLS
	case StoreRedis:
		return "passwordFile", r.Redis.PasswordFile, r.Redis.TLS
	case StoreS3:
		return "secretKeyFile", r.S3.SecretKeyFile, r.S3.TLS
	}
	return "passwordFile", r.Postgres.PasswordFile, TLS{}
}

// judge looks at the block of the chosen store alone.
func (r *Registry) judge(j judge) {
	if !j.check("store", oneOf(r.Store, Stores)) || !r.External() {
		return
	}
	j = j.below(r.Store)
	j.walk(dialect().Fields(reflect.ValueOf(*r))[r.Store], "")
	_, password, tls := r.Secrets()
	j.refuseIf((tls.Cert == "") != (tls.Key == ""), "tls", "has only one of cert and key; set both or neither")
	const noPassword = "is missing; set it to the file with the password for username"
	switch r.Store {
	case StoreEtcd:
		plain := hasScheme("http", r.Etcd.Endpoints...)
		j.refuseIf(plain && hasScheme("https", r.Etcd.Endpoints...), "endpoints", "http and https are mixed; use one scheme for all endpoints")
		j.refuseIf(plain && tls != TLS{}, "tls", "is set, but the endpoints are http; use https:// endpoints, or remove tls")
		j.refuseIf(r.Etcd.Username != "" && password == "", "passwordFile", noPassword)
		j.refuseIf(r.Etcd.Username == "" && password != "", "username", "is missing; set it to the user that passwordFile is for")
	case StorePostgres:
		j.refuseIf(strings.HasPrefix(r.Postgres.Schema, "pg_"), "schema", "%q is not a valid schema name; use one that does not begin with pg_", r.Postgres.Schema)
	case StoreRedis:
		j.refuseIf(r.Redis.Username != "" && password == "", "passwordFile", noPassword)
		j.refuseIf(tls != TLS{} && tls.CA == "", "tls.ca", "is missing; set it to the PEM file of the CA that signed the server's certificate")
	case StoreS3:
		j.refuseIf(hasScheme("http", r.S3.Endpoint) && tls != TLS{}, "tls", "is set, but the endpoint is http; use an https:// endpoint, or remove tls")
		j.refuseIf(r.S3.AccessKey != "" && r.S3.AccessKeyFile != "", "accessKeyFile", "is set together with accessKey; remove one of them")
		j.refuseIf((r.S3.AccessKey+r.S3.AccessKeyFile == "") != (password == ""), "", "has only one of accessKey and secretKeyFile; set both, or neither to use credentials from the environment, ~/.aws or the machine's role")
	}
}

func hasScheme(scheme string, urls ...string) bool {
	return slices.ContainsFunc(urls, func(u string) bool { return strings.HasPrefix(strings.ToLower(u), scheme+":") })
}
