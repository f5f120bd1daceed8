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
		"redis://:secret@h/0":                                     "redis://@h/0",
		"valkey://secret@h/0?password=x":                          "valkey://h/0",
		"postgresql+psycopg://u:a?b@db/app?oauth_client_secret=x": "postgresql+psycopg://u@db/app",
		"host=db password=two words":                              "",
		"postgres://u:12/34@db/app":                               "",
		"postgres://u:secret/app":                                 "",
		"host=db password='se cret' options='-c a=b'":             "host=db options='-c a=b'",
		"postgres://db/" + strings.Repeat("x", maxBytes):          "",
	} {
		if got := Redact(text); got != want {
			t.Errorf("%.60s: got %q, want %q", text, got, want)
		}
	}
}

func TestSettings(t *testing.T) {
	for text, want := range map[string]string{
		"postgresql://":                                      "",
		"postgres://u:p%40+@a:1,[::1],b:2/app":               "dbname=app host=a,::1,b password=p@+ port=1,,2 user=u",
		"postgres://u:a#b?c:d@db?user=me@corp":               "host=db password=a#b?c:d user=me@corp",
		"postgres://me@azure:p@ss@db/app":                    "dbname=app host=db password=p@ss user=me@azure",
		"postgres://%2Frun%2Fpg:6432/a@b":                    "invalid",
		"postgres://%2Frun%2Fpg/a@b":                         "dbname=a@b host=/run/pg",
		"postgres://db/a?database=b&x=1&x=c+d;e#f&":          "dbname=b host=db x=c+d;e#f",
		"postgres://db?ssl=true&sslmode=verify-ca":           "host=db sslmode=verify-ca",
		"postgres://db?sslmode=disable&ssl=true":             "host=db sslmode=verify-full",
		"postgres://u@localhost?host=/cloudsql/a:b:1":        "host=/cloudsql/a:b:1 user=u",
		"postgres://?host=a&host=b":                          "host=b",
		"postgresql+psycopg2://?host=a&host=b":               "host=a,b",
		"postgresql://u@/app?host=a:1&host=b:2":              "dbname=app host=a,b port=1,2 user=u",
		"postgis://db?options=-c+search_path%3Da":            "host=db options='-c search_path=a'",
		"jdbc:postgresql://db/app?user=u":                    "dbname=app host=db user=u",
		"postgres://db?a%20host%3Db=c":                       "invalid",
		"postgres://d%zz":                                    "invalid",
		` host = db password='a \'b\\' user=c\ d sslmode=''`: `host=db password='a \'b\\' sslmode='' user='c d'`,
		"host=db password='open":                             "invalid",
	} {
		got := "invalid"
		if u, err := Parse(text); err == nil && u.Scheme == "postgres" {
			got = Keywords(u.Settings())
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// A value stays one value, and a password is never shown.
func FuzzKeywords(f *testing.F) {
	for _, value := range []string{"", "a b", `a\`, "' host='x", "a\vb", "a\nb=c"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		text := Keywords(map[string]string{"host": "db", "password": value, "user": "u"})
		u, err := Parse(text)
		if len(text) <= maxBytes && (err != nil || u.Settings()["password"] != value || Redact(text) != "host=db user=u") {
			t.Errorf("%q: got %+v, %v", text, u, err)
		}
	})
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
	for _, password := range []string{"", "plain", "a:b", "a@b", "12/34", "12?a=b", "12#3", "%zz", "a@b/c?d=", "1,x", "@b?c=&d", "1/?a=@"} {
		f.Add(password)
	}
	f.Fuzz(func(t *testing.T, password string) {
		text := "postgres://u:" + password + "@db/app"
		if u, err := Parse(text); err == nil && (u.String() != "postgres://db/app" || Redact(text) != "postgres://u@db/app") {
			t.Errorf("shown as %s and %s", u, Redact(text))
		}
	})
}
