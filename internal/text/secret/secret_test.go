package secret

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
)

func TestCredentialsAreMasked(t *testing.T) {
	for text, want := range map[string]string{
		"Command '['pg_dump', 'postgres://u:pw@db:5432/app']' failed": "Command '['pg_dump', 'postgres://u:***@db:5432/app']' failed",
		"postgres://me@azure:p@s/s#'@db/app":                          "postgres://me@azure:***@db/app",
		`["amqp://a:1@x","redis://:2@y","https://ghp@z/r"]`:           `["amqp://a:***@x","redis://:***@y","https://***@z/r"]`,
		"postgres://u;pw@db:5432/app":                                 "postgres://u;***@db:5432/app",
		"postgres://u:shorten... failed":                              "postgres://u:*** failed",
		"postgres://u:secret=x@db/app":                                "postgres://u:***",
		`host=db password='a \' b' user=u`:                            "host=db password=*** user=u",
		`'password=\'a b\' user=u'`:                                   "'password=*** user=u'",
		"{ user: 'u', password: 'a b' }":                              "{ user: 'u', password: *** }",
		"ALTER ROLE u PASSWORD 'a b';":                                "ALTER ROLE u PASSWORD ***;",
	} {
		if got := Error(errors.New(text)).Error(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestOtherTextStays(t *testing.T) {
	for _, text := range []string{
		"exit code 1", `password authentication failed for user "app"`, "stale token=42", "password_file=/run/pw", "psql --no-password app",
		`Get "https://api:8443": EOF`, "postgres://app@db:5432/app?user=me@corp", "etcd://a:1,b:2", "http://[::1]:80/", "redis://cache: refused",
		"https://example.com/@me", "use postgres://USER@HOST:PORT/DATABASE", "mysqldump --port 1", "PWD=/srv",
	} {
		if got := Field(text, 128); got != text {
			t.Errorf("%s became %s", text, got)
		}
	}
}

// Wherever a client has cut the text, no part of the password is left, and the result still fits.
func FuzzCutText(f *testing.F) {
	for _, password := range []string{"", "a:b", "p@ss", "'\" \\", "ä/?#", "token=1"} {
		for limit := range uint8(80) {
			f.Add(password, limit)
		}
	}
	f.Fuzz(func(t *testing.T, password string, limit uint8) {
		const marker = "7" // no form has it, and it could begin a port
		password = fmt.Sprintf("%s%.6s%[1]s", marker, password)
		encoded := url.QueryEscape(password)
		texts := []string{fmt.Sprintf(`{"password": %q}`, password), fmt.Sprintf(`PGPASSWORD=%q psql`, password)}
		for _, form := range []string{
			"['pg_dump', 'postgres://u:%s@db/app']", "postgres://u:%s@%[1]s@db/app", "redis://:%s@h", "rediss://%s@h:1/0", "postgres://db/a?password=%s&x=y",
			"Host=db;Pwd=%s;", "redis://h:1,password=%s", "AWS_SECRET_ACCESS_KEY=%s aws", "['x', '--password', '%s']", "x --token %s",
			"-H 'Authorization: Bearer %s'", "mysqldump -u u -p%s db", "redis-cli -a %s save", "curl -u u:%s x",
		} {
			texts = append(texts, fmt.Sprintf(form, encoded))
		}
		for _, text := range texts {
			cut := strings.ToValidUTF8(text[:min(int(limit), len(text))], "")
			if got := Field(cut, int(limit)); strings.Contains(got, marker) || len(got) > int(limit) {
				t.Fatalf("%s became %s", cut, got)
			}
		}
	})
}
