//go:build setup

package clients_test

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/testseed"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// periodCase is a moment for which each language names the period.
type periodCase struct {
	text   string
	period client.Period
	moment time.Time
}

// Each program reads lines "PERIOD ZONE MOMENT PROBE..." with Unix times. A timer counts for the period 5 s ahead.
const (
	pythonPeriods = `
import sys
from leadership._period import key_of, parse_period
for line in sys.stdin:
    text, zone, moment = line.split()[:3]
    period = parse_period(text, zone)
    print(key_of(period.current(int(moment) - 5)), period.schedule)
`
	// Node.js cannot load other zone data, so it also prints its offsets at the probes, without the package's help.
	nodePeriods = `
import { readFileSync } from 'node:fs'
import { periodAt } from './package/dist/esm/period.js'
const known = zone => { try { return Boolean(new Intl.DateTimeFormat('en', { timeZone: zone })) } catch { return false } }
let isKnown
console.log(readFileSync(0, 'utf8').trim().split('\n').map(line => {
  const [text, zone, ...times] = line.split(' ')
  if (process.env.TZ !== zone) isKnown = known(process.env.TZ = zone)
  if (!isKnown) return '|unknown zone'
  const { key, schedule } = periodAt((times[0] - 5) * 1000, text, zone)
  return key + ' ' + schedule + '|' + times.map(time => -new Date(time * 1000).getTimezoneOffset()).join(' ')
}).join('\n'))
`
)

// The comparison covers every zone of the data that Go embeds, in the 50 years from 2026.
func TestAllLanguagesHaveTheSamePeriods(t *testing.T) {
	t.Parallel()
	zoneDir := goZoneData(t)
	cases := periodCases(t, zoneDir)
	var input strings.Builder
	want, offsets := make([]string, len(cases)), make([]string, len(cases))
	for i, c := range cases {
		start := c.period.Start(c.moment)
		want[i] = fmt.Sprint(start.Format(time.RFC3339Nano), " ", c.period)
		fmt.Fprint(&input, c.text, " ", c.period.Location)
		for _, probe := range []time.Time{c.moment, start, start.Add(-time.Second), start.Add(-3 * time.Hour), start.Add(3 * time.Hour)} {
			_, offset := probe.Zone()
			fmt.Fprint(&input, " ", probe.Unix())
			offsets[i] += fmt.Sprint(" ", offset/60)
		}
		input.WriteString("\n")
	}
	compare := func(t *testing.T, i int, got string) {
		if c := cases[i]; got != want[i] {
			t.Fatalf("the period of %v is %q, but Go says %q", c.moment, got, want[i])
		}
	}

	t.Run("Python", func(t *testing.T) {
		cmd := pythonProgram(t, pythonPeriods)
		cmd.Env = append(cmd.Env, "PYTHONTZPATH="+zoneDir)
		for i, got := range answerLines(t, cmd, input.String()) {
			compare(t, i, got)
		}
	})
	t.Run("Node.js", func(t *testing.T) {
		otherData := 0
		for i, line := range answerLines(t, nodePackageProgram(t, nodePeriods), input.String()) {
			if got, its, _ := strings.Cut(line, "|"); " "+its == offsets[i] {
				compare(t, i, got)
			} else {
				otherData++
			}
		}
		t.Logf("%d cases, of which %d are left out because the zone databases differ", len(cases), otherData)
		if otherData > len(cases)/10 {
			t.Error("too few cases were compared; install a Node.js with a recent zone database")
		}
	})
}

// A Go program whose zone database gives Berlin another offset has completed the period.
func TestPackagesSkipAPeriodThatRanWithAnotherZoneDatabase(t *testing.T) {
	t.Parallel()
	const (
		python = `
import leadership
for zone in "Europe/Berlin", "Europe/Paris":
    leadership.once_per("billing", "1200mo", lambda lease: print("ran", zone), time_zone=zone, ttl=60)
`
		node = `
import { oncePer } from './package/dist/esm/index.js'
for (const timeZone of ['Europe/Berlin', 'Europe/Rome']) {
  await oncePer('billing', '1200mo', () => console.log('ran', timeZone), { timeZone, ttl: 60_000 })
}
`
	)
	c := harness.New(t, harness.Options{Nodes: 1, Settings: grants})
	dir := (&worker{t: t, id: "billing"}).writeCluster(c, func(address string) string { return address })
	files := transport.Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "own.pem"), Key: filepath.Join(dir, "own-key.pem")}
	member, err := client.New(client.Options{Endpoints: []string{c.Nodes[0].GRPC}, TLS: files, TTL: time.Minute})
	must(t, err)
	defer member.Close()
	job := client.Job{Scope: client.Scope{ID: "billing"}, Period: client.Period{Months: 1200, Location: time.FixedZone("Europe/Berlin", 0)}}
	_, err = member.RunJob(t.Context(), job, func(context.Context, client.Token) error { return nil })
	must(t, err)
	for want, cmd := range map[string]*exec.Cmd{"ran Europe/Paris\n": pythonProgram(t, python), "ran Europe/Rome\n": nodePackageProgram(t, node)} {
		cmd.Env = append(cmd.Env, client.ClusterVariable+"="+dir)
		if got := outputOf(t, cmd); got != want {
			t.Errorf("%s printed %q, want %q", cmd.Path, got, want)
		}
	}
}

// periodCases chooses most moments near a change of the clocks or the turn of a year.
func periodCases(t *testing.T, zoneDir string) (cases []periodCase) {
	const perZone = 16
	random := testseed.Rand(t)
	texts := strings.Fields("100s 15m 45m 1h 1h0m5s 90m 2h 150m 6h 1d 1d 1d 2d 7d 1w 2w 1mo 3mo 12mo")
	must(t, fs.WalkDir(os.DirFS(zoneDir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(zoneDir, name))
		must(t, err)
		zone, err := time.LoadLocationFromTZData(name, data)
		must(t, err)
		for i := range perZone {
			c := periodCase{text: texts[random.IntN(len(texts))], moment: time.Date(2026, 1, 1+random.IntN(50*365), 0, 0, 0, 0, zone)}
			if _, change := c.moment.ZoneBounds(); i%8 == 0 {
				c.moment = time.Date(c.moment.Year(), 1, 1, 0, 0, 0, 0, zone)
			} else if i%8 > 1 && !change.IsZero() {
				c.moment = change
			}
			c.moment = c.moment.Add(time.Duration(random.IntN(6*3600)-2*3600) * time.Second)
			c.period, err = client.ParsePeriod(c.text)
			must(t, err)
			c.period.Location = zone
			cases = append(cases, c)
		}
		return nil
	}))
	if len(cases) < 500*perZone {
		t.Fatalf("%s has only %d zones", zoneDir, len(cases)/perZone)
	}
	return cases
}

// goZoneData unpacks the files from which the package time/tzdata is made, and returns their directory.
func goZoneData(t *testing.T) string {
	root := strings.TrimSpace(outputOf(t, exec.Command("go", "env", "GOROOT")))
	archive, err := zip.OpenReader(filepath.Join(root, "lib/time/zoneinfo.zip"))
	must(t, err)
	defer func() { _ = archive.Close() }()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, archive))
	return dir
}

// building lets the first test compile the package, and the others find it in the cache.
var building sync.Mutex

// unpackNodePackage returns a directory that has the Node.js package in package/.
func unpackNodePackage(t *testing.T) string {
	building.Lock()
	defer building.Unlock()
	dir := t.TempDir()
	outputOf(t, exec.Command("sh", "-c", `../../ci/clients-node build "$0" && tar -C "$0" -xzf "$0"/*.tgz`, dir))
	return dir
}

// nodePackageProgram returns a command that runs a module in a directory with the unpacked Node.js package.
func nodePackageProgram(t *testing.T, source string) *exec.Cmd {
	dir := unpackNodePackage(t)
	cmd := exec.CommandContext(t.Context(), "node", "--input-type=module", "--eval", source)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "OMNIRELAY_WITNESS=off")
	return cmd
}

// answerLines returns a program's output, which must have one line for each line of its input.
func answerLines(t *testing.T, cmd *exec.Cmd, input string) []string {
	cmd.Stdin = strings.NewReader(input)
	out := outputOf(t, cmd)
	if got, want := strings.Count(out, "\n"), strings.Count(input, "\n"); got != want {
		t.Fatalf("%s printed %d lines, want %d", cmd.Path, got, want)
	}
	return strings.Split(strings.TrimSuffix(out, "\n"), "\n")
}

func outputOf(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var problems bytes.Buffer
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd.Path, err, &problems)
	}
	return string(out)
}
