package storeurl

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestRedact(t *testing.T) {
	for text, want := range map[string]string{
		"postgres://db/app": "postgres://db/app",
		"postgres://u:p%40ss@a:1,[::1]:2/app?sslmode=disable":     "postgres://u@a:1,[::1]:2/app?sslmode=disable",
		"postgres:///app?host=/run/pg&pass%77ord=x&sslpassword=y": "postgres:///app?host=/run/pg",
		"redis://:secret@cache/0":                                 "redis://@cache/0",
		"postgres://u:12/34@db/app":                               "",
		"postgres://u:secret/app":                                 "",
		"host=db password=secret":                                 "",
		"postgres://db/" + strings.Repeat("x", maxBytes):          "",
	} {
		if got := Redact(text); got != want {
			t.Errorf("%.60s: got %q, want %q", text, got, want)
		}
	}
}

func TestAddresses(t *testing.T) {
	u, _ := Parse("etcd://a,b:1,[::1]")
	if got, err := u.Addresses(2379); err != nil || !slices.Equal(got, []string{"a:2379", "b:1", "[::1]:2379"}) {
		t.Errorf("got %q, %v", got, err)
	}
	for _, text := range []string{"etcd://", "etcd://a,", "etcd://a:70000"} {
		u, _ := Parse(text)
		if got, err := u.Addresses(2379); err == nil {
			t.Errorf("%s: got %q", text, got)
		}
	}
}

func TestLogin(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("filed\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"redis://h":       "default false",
		"rediss://:own@h": "own true",
		"redis://h?password_file=" + url.QueryEscape(file): "filed false",
		"redis://h?ca=ca.pem":                              `the parameter "ca"`,
		"rediss://h?ca=missing.pem":                        "missing.pem",
		"etcd://h":                                         "must begin with redis://",
	} {
		u, _ := Parse(text)
		login, err := u.Login("redis", Login{Password: "default"})
		password, config, readErr := login.Read()
		if got := fmt.Sprintln(password, config != nil, err, readErr); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// However a password is written, none of it ends up in a part of the URL that messages show.
func FuzzPassword(f *testing.F) {
	for _, password := range []string{"", "plain", "a:b", "a@b", "12/34", "12?a=b", "12#3", "%zz", "a@b/c?d=", "1,x"} {
		f.Add(password)
	}
	f.Fuzz(func(t *testing.T, password string) {
		text := "postgres://u:" + password + "@db/app"
		if u, err := Parse(text); err == nil && (u.String() != "postgres://db/app" || Redact(text) != "postgres://u@db/app") {
			t.Errorf("shown as %s and %s", u, Redact(text))
		}
	})
}
