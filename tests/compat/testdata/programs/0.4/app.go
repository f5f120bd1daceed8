package main

// This file is added to ../0.3/app.go from release 0.4 on. Never adapt it to the working tree.
// With OMNIRELAY_STORE, the program runs in direct mode, with the TTL in COMPAT_TTL.

import (
	"context"
	"os"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/etcddirect"
	"github.com/omnirelay/leadership/adapters/direct/pgdirect"
	"github.com/omnirelay/leadership/adapters/direct/redisdirect"
)

func init() {
	namedErrors = map[string]error{
		"ErrSuperseded": client.ErrSuperseded, "ErrNoAttemptsLeft": client.ErrNoAttemptsLeft, "ErrHistoryLost": client.ErrHistoryLost,
		"ErrNotRecorded": client.ErrNotRecorded, "ErrBusy": client.ErrBusy,
	}
	if direct = os.Getenv("OMNIRELAY_STORE") != ""; direct {
		newClient = openDirect
	}
}

func openDirect(o client.Options) (_ *client.Client, err error) {
	if o.TTL, err = time.ParseDuration(os.Getenv("COMPAT_TTL")); err != nil {
		return nil, err
	}
	url := os.Getenv("OMNIRELAY_STORE")
	switch scheme, _, _ := strings.Cut(url, ":"); scheme {
	case "etcd":
		return etcddirect.Open(context.Background(), url, o)
	case "redis":
		return redisdirect.Open(context.Background(), url, o)
	}
	return pgdirect.Open(context.Background(), url, o)
}
