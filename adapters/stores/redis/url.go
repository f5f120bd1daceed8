package redis

import (
	"cmp"
	"errors"
	"os"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/storage/storeurl"
)

// tuning lists parameters of redis-py, go-redis, ioredis and Lettuce that concern only the application's own client.
// Unknown parameters are refused, because they may separate tenants.
var tuning = strings.Fields(`client_name clientName connectTimeout conn_max_idle_time conn_max_lifetime decode_responses dial_timeout
	encoding family health_check_interval idle_timeout max_active_conns max_connections max_idle_conns max_retries max_retry_backoff
	maxRetriesPerRequest min_idle_conns min_retry_backoff pool_fifo pool_size pool_timeout protocol read_timeout retry_on_timeout
	socket_connect_timeout socket_keepalive socket_timeout ssl_check_hostname timeout write_timeout`)

// parseURL returns the options of a copy. A password that the URL leaves out comes from REDISCLI_AUTH.
func parseURL(text string) (o Options, _ error) {
	u, err := storeurl.Parse(text)
	if err != nil {
		return o, err
	}
	take := func(names ...string) (value string) {
		for _, name := range names {
			value = cmp.Or(value, u.Query.Get(name))
			u.Query.Del(name)
		}
		return value
	}
	take(tuning...)
	if o.monotonic, err = u.TakeClocks(); err != nil {
		return o, err
	}
	if u.Scheme == "unix" {
		if u.Hosts != "" && u.Hosts != "localhost" || u.Path == "" {
			return o, errors.New("a Redis socket needs an absolute path, as in unix:///run/redis.sock?db=0")
		}
		o.Address, u.Scheme, u.Path = "/"+u.Path, "redis", ""
	} else if strings.HasPrefix(u.Hosts+":", ":") {
		u.Hosts = "localhost" + u.Hosts
	}
	addresses, err := u.Addresses(6379)
	if err != nil && o.Address == "" {
		return o, err
	}
	db, err := strconv.ParseUint(cmp.Or(take("db", "database", "virtual_host"), strings.TrimSuffix(u.Path, "/"), "0"), 10, 16)
	if err != nil || len(addresses) > 1 {
		return o, errors.New("a Redis URL names one primary and the number of a database, as in redis://HOST:6379/0")
	}
	if o.Address == "" {
		o.Address = addresses[0]
	}
	for _, name := range []string{"ssl", "tls"} {
		present := u.Query.Has(name)
		if secure := strings.ToLower(take(name)); present && u.Scheme == "redis" && secure != "false" && secure != "0" {
			u.Scheme = "rediss"
		}
	}
	o.Username, o.DB, o.ClusterID = cmp.Or(u.User, take("username")), int(db), store.DirectCluster
	o.Prefix = cmp.Or(u.Query.Get("prefix"), "/leadership-direct/")
	defaults := storeurl.Login{Password: cmp.Or(take("password"), os.Getenv("REDISCLI_AUTH"))}
	var unverified bool
	if u.Scheme == "rediss" {
		defaults.CA, defaults.Cert, defaults.Key = take("ssl_ca_certs"), take("ssl_certfile"), take("ssl_keyfile")
		unverified = strings.TrimPrefix(strings.ToLower(take("ssl_cert_reqs")), "cert_") == "none"
		unverified = take("skip_verify") == "true" || unverified
	}
	login, err := u.Login("redis", defaults)
	if err != nil {
		return o, err
	}
	login.Unverified = unverified
	o.Credentials, err = stores.Reread(login.Read)
	return o, err
}
