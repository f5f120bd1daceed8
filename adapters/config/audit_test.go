package config

import (
	"strings"
	"testing"
	"time"
)

func TestAuditRetention(t *testing.T) {
	const redis = "    registry: {store: redis, redis: {address: \"127.0.0.1:6379\"}}\n"
	for text, want := range map[string]Audit{
		"":                                       {384 << 20, Off},
		redis:                                    {64 << 20, Off},
		redis + "    audit: {maxSize: 384MiB}\n": {384 << 20, Off},
		"    registry: {store: postgres, postgres: {url: postgres://h/d}}\n": {384 << 20, Off},
		"    audit: {maxSize: 2 GiB, maxAge: 90d}\n":                         {2 << 30, Interval(2160 * time.Hour)},
		"    audit: {maxSize: 1048577, maxAge: off}\n":                       {1<<20 + 1, Off},
	} {
		if c, problems := load(least + text); problems != "" || c.Audit != want {
			t.Errorf("%q: problems %q, want %+v in %+v", text, problems, want, c)
		}
	}
	for text, want := range map[string]string{
		"maxSize: 0":           "audit.maxSize: 0B is out of range; use 1MiB to 1TiB",
		"maxSize: 1025GiB":     "audit.maxSize: 1025GiB is out of range",
		"maxSize: 1.5GiB":      `audit.maxSize: "1.5GiB" is not a valid size; use a whole number`,
		"maxSize: 512MB":       "is not a valid size",
		"maxSize: -1":          "is not a valid size",
		"maxSize: 16777217TiB": "is not a valid size", // it would wrap to 1TiB
		"maxAge: 0s":           "audit.maxAge: 0s is too short; use at least 1s",
		"maxAge: 3mo":          "is neither a duration nor off",
	} {
		if _, problems := load(least + "    audit: {" + text + "}\n"); !strings.Contains(problems, want) {
			t.Errorf("%s: got %q, want %q", text, problems, want)
		}
	}
}
