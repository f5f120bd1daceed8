package ownargs

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const childVariable = "OWNARGS_CHILD"

// As a child, the test program prints its arguments as it knows them, and then as the kernel shows them.
func TestMain(m *testing.M) {
	if os.Getenv(childVariable) == "" {
		os.Exit(m.Run())
	}
	Mask()
	listed, _ := os.ReadFile("/proc/self/cmdline") // the parent notices what is missing
	fmt.Print(strings.Join(os.Args, "\x00"), "\x00", string(listed))
}

func masked(t *testing.T, args ...string) []string {
	t.Helper()
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), childVariable+"=1", "REDISCLI_AUTH=", "GORACE=atexit_sleep_ms=0")
	out, err := cmd.Output()
	words, n := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"), len(cmd.Args)
	if err != nil || len(words) != 2*n || !slices.Equal(words[:n], cmd.Args) {
		t.Fatalf("the child of %q printed %q: %v", args, words, err)
	}
	return words[n+1:]
}

func TestTheListOfProcessesShowsNoPasswordOfAStore(t *testing.T) {
	for url, want := range map[string]string{
		"postgres://app:hunter2@db/app":                   "postgres://app@db/app",
		"postgres://me@azure:hun@ter2@a:1,b:2/app":        "postgres://me@azure@a:1,b:2/app",
		"postgres://db/app?pass%77ord=hunter2&user=app":   "postgres://db/app?user=app",
		"postgres://db?sslpassword=hunter2":               "postgres://db",
		"jdbc:postgresql://db/app?user=u&password=hunter": "jdbc:postgresql://db/app?user=u",
		`host=db password = 'hun \'ter 2'`:                "host=db",
		"ssl=1 password=x":                                "sslmode=verify-f",
		"DATABASE_URL='postgres://app:hunter2@db'\r\n":    "",
		" postgres://app:hunter2@db\r\n":                  "postgres://app@db",
		"redis://:hunter2@cache/0":                        "redis://@cache/0",
		"rediss://hunter2@cache":                          "rediss://cache",
		"unix:///run/redis.sock?password=hunter2":         "unix:///run/redis.sock",
		"etcds://root:hunter2@a,b":                        "etcds://root@a,b",
		"s3://KEY:hunter2@bucket":                         "s3://KEY@bucket",
		"postgres://app:1/hunter2@db/app":                 "",
		"postgres://app@db/app":                           "postgres://app@db/app",
		"etcd":                                            "etcd",
		"":                                                "",
	} {
		want = fmt.Sprintf("%-*s", len(url), want)
		if got := masked(t, "--store", url, "--store="+url); !slices.Equal(got, []string{"--store", want, "--store=" + want}) {
			t.Errorf("%q is shown as %q, want %q", url, got, want)
		}
	}
}

func TestOtherArgumentsLoseOnlyTheirPasswords(t *testing.T) {
	got := masked(t, "--url", "https://me:hunter2@node", "--label", "a=b", "--", "sh", "-c", "psql 'host=db password=hunter2'", "https://example.com/a")
	want := "--url https://me:***@node --label a=b -- sh -c psql 'host=db password=*** https://example.com/a"
	if line := strings.Join(strings.Fields(strings.Join(got, " ")), " "); line != want {
		t.Errorf("got %q, want %q", line, want)
	}
}
