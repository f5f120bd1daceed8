package storeurl

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestURLsFromEnvFiles(t *testing.T) {
	for _, text := range []string{"postgres://u:hunter@db/app", "redis://h:1", "etcd://h?prefix=shop", "host=db password='hunter 2'"} {
		clean, _ := Parse(text)
		for form, want := range map[string]string{
			"%s\r":              "",
			" %s\r\n":           "",
			"\t%s\u00a0":        "",
			`"%s"`:              "is in quotes",
			" '%s'\r":           "is in quotes",
			"“%s”":              "is in quotes",
			"DATABASE_URL=%s":   "the name of a variable",
			`export DB="%s"`:    "the name of a variable",
			"database_url = %s": "the name of a variable",
			"\uFEFF%s":          `starts with the invisible character "\ufeff"`,
			"%s\u200b\n":        `ends with the invisible character "\u200b"`,
		} {
			written := fmt.Sprintf(form, text)
			got, err := Parse(written)
			if want == "" && !reflect.DeepEqual(got, clean) || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%q: got %#v, %v; want %s", written, got, err, want)
			}
			if shown := fmt.Sprint(err, Redact(written)); strings.Contains(shown, "hunter") {
				t.Errorf("%q is shown as %s", written, shown)
			}
		}
	}
}

func TestAKeywordStringMayEndWithAnEscapedSpace(t *testing.T) {
	if u, err := Parse(`host=db password=a\ `); err != nil || u.Query.Get("password") != "a " {
		t.Errorf("got %#v, %v", u, err)
	}
}

func TestAmbiguousURLsAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"postgres://db/app?pgbouncer=true?leadership_schema=a": "second ?",
		"postgres://db/app?pool=5?sslmode=require":             "second ?",
		"redis://h?timeout=1?prefix=a":                         "second ?",
		"postgres://db/app&leadership_schema=a":                "& before",
		"postgres://db/app?pool=5;leadership_schema=a":         "inside the value",
		"postgres://db/app?password=x?leadership_schema=a":     "inside the value",
		"host=db application_name= leadership_schema=a":        "inside the value",
		"postgres://db/app?leadership.schema=a":                "use leadership_schema",
		"redis://h?prefix=a\r&db=1":                            "carriage return",
		"redis://h?prefix=a&prefix=b":                          "several values",
		"postgres://db?sslmode=verify-full&ssl=false":          "contradicts",

		"redis://h?prefix=a%3Fb=c&prefix=a%3Fb=c":          "<nil>",
		"postgres://db/r&d?password=a?b=c":                 "<nil>",
		"postgres://u:password=x@db":                       "<nil>",
		"TIMEZONE=UTC options='-c app.password=x' host=db": "<nil>",
	} {
		if _, err := Parse(text); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

// A password after a wrong separator is in nothing that messages show.
func TestMisplacedPasswords(t *testing.T) {
	texts := []string{"postgres:///u:hunter@db/app", "dbname=postgres://u:hunter@db", "redis://h?password=a&hunter", "Password=hunter;Host=db"}
	for _, start := range []string{"postgres://db/app", "postgres://db:1", "postgres://u@db/app?sslmode=require", "host=db", "redis://h", "redis://h:1", "etcd://h/p"} {
		for _, separator := range "&;,?/ \n#" {
			for _, end := range []string{"password=hunter", "Password=hunter@hunter", "pwd=hunter", "sslpassword=hunter"} {
				texts = append(texts, start+string(separator)+end)
			}
		}
	}
	for _, text := range texts {
		u, err := Parse(text)
		if shown := fmt.Sprint(u, err, Redact(text)); strings.Contains(shown, "hunter") {
			t.Errorf("%q is shown as %s", text, shown)
		}
	}
}

func TestWithRegistry(t *testing.T) {
	t.Setenv(RegistryVariable, " shop\r")
	for _, c := range []struct{ text, option, want string }{
		{"postgres://u:a?b@db/app", "", "postgres://u:a?b@db/app?leadership_schema=shop"},
		{"postgres://db?pool=5\r", "own", "postgres://db?pool=5&leadership_schema=own"},
		{"host=db sslmode=", "", "leadership_schema=shop host=db sslmode="},
		{"redis://h", "a&b/", "redis://h?prefix=a%26b%2F"},
		{"etcd://h?prefix=shop/", "", "etcd://h?prefix=shop/"},
		{"redis://h?prefix=shop/", "", "remove one of them"},
		{"postgres://db?leadership_schema=shop", "own", "remove one of them"},
		{"redis://h", `"shop"`, "which keeps them"},
		{"redis://h", "\uFEFFshop", `"\ufeff"; remove it`},
		{"redis://h", "redis://:password@h", "control characters"},
	} {
		got, err := WithRegistry(c.text, c.option)
		if got != c.want && !strings.HasSuffix(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

// Whatever the URL, a named registry is used or the URL is refused.
func FuzzWithRegistry(f *testing.F) {
	for _, text := range []string{"postgres://u:a?b@db", "redis://h?timeout=1 ", `A="host=db user="`, "etcd://h?prefix=", "postgres://db?a=b#c"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		_ = Redact(text)
		named, _ := WithRegistry(text, "shop")
		if u, err := Parse(named); err == nil && strings.TrimSuffix(u.Query.Get(u.registryParameter()), "/") != "shop" {
			t.Errorf("%q became %q", text, named)
		}
	})
}
