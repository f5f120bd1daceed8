package main

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// scriptsPath holds the logs for cases that are too rare for the other sources. Its first lines describe the language.
const scriptsPath = "ci/protocols/scripts.txt"

// playScripts returns the logs of the scripts for a protocol.
func playScripts(protocol uint32) (logs []recorded.Log, problems error) {
	text, err := os.ReadFile(scriptsPath)
	if err != nil {
		return nil, err
	}
	earlier := map[string][]string{}
	for _, script := range strings.Split(string(text), "\n== ")[1:] {
		lines := strings.Split(script, "\n")
		head := parseLine(lines[0])
		entries := entriesOf(lines[1:], earlier)
		earlier[head.Verb] = entries
		if p := int64(protocol); p < head.Num("from", 1) || p > head.Num("to", p) {
			continue
		}
		d := newDriver("script/"+head.Verb, protocol)
		bootstrap := d.parse("bootstrap")
		if head.Key["direct"] != "" {
			bootstrap.GetBootstrap().ClusterId = core.DirectCluster
		}
		d.propose(bootstrap, d.parse("activate version=%d", head.Num("start", int64(protocol))))
		for _, entry := range entries {
			if err := d.play(entry); err != nil {
				problems = errors.Join(problems, fmt.Errorf("%s: %s: %q: %w", scriptsPath, head.Verb, entry, err))
			}
		}
		logs = append(logs, d.log)
	}
	return logs, problems
}

// entriesOf splits the lines of a script into entries, and inserts the earlier scripts that it plays.
func entriesOf(lines []string, earlier map[string][]string) (entries []string) {
	for _, line := range lines {
		line, _, _ = strings.Cut(line, "#")
		for entry := range strings.SplitSeq(line, ";") {
			entry = strings.TrimSpace(entry)
			if name, plays := strings.CutPrefix(entry, "play "); plays && earlier[name] != nil {
				entries = append(entries, earlier[name]...)
			} else if entry != "" {
				entries = append(entries, entry)
			}
		}
	}
	return entries
}

func (d *driver) play(entry string) (err error) {
	defer func() {
		if problem := recover(); problem != nil {
			err = fmt.Errorf("%v", problem)
		}
	}()
	var commands []*logpb.Command
	for text := range strings.SplitSeq(entry, "&") {
		for _, one := range expand(commandRange, text) {
			commands = append(commands, d.commandsOf(one)...)
		}
	}
	d.propose(commands...)
	for _, c := range commands {
		if err := valid(c); err != nil {
			return err
		}
	}
	return nil
}

var (
	commandRange = regexp.MustCompile(`<(\d+)\.\.(\d+)>`)
	wordRange    = regexp.MustCompile(`\{(\d+)\.\.(\d+)\}`)
)

// expand returns a copy of the text for each number in its ranges. Equal ranges count together.
func expand(ranges *regexp.Regexp, text string) (all []string) {
	m := ranges.FindStringSubmatch(text)
	if m == nil {
		return []string{text}
	}
	for i := coretest.Must(strconv.Atoi(m[1])); i <= coretest.Must(strconv.Atoi(m[2])); i++ {
		all = append(all, expand(ranges, strings.ReplaceAll(text, m[0], strconv.Itoa(i)))...)
	}
	return all
}

func (d *driver) commandsOf(text string) []*logpb.Command {
	text, fields, _ := strings.Cut(text, "|")
	var words []string
	for word := range strings.FieldsSeq(text) {
		words = append(words, expand(wordRange, word)...)
	}
	var c *logpb.Command
	switch l := parseLine(strings.Join(words, " ")); l.Verb {
	case "wait":
		d.wall += coretest.Must(time.ParseDuration(l.At(0)))
		return nil
	case "pace":
		if d.maxShards = nil; len(l.Pos) > 0 {
			d.maxShards = new(uint32(l.NumAt(0)))
		}
		return nil
	case "limits":
		d.limits = l.At(0)
		return nil
	case "elect":
		return d.elections(core.MaxShardBatch)
	case "plan":
		return d.moves(int(l.Num("late", 1)), 0)
	case "assign":
		token, _ := d.Registry.Token(core.GlobalControl)
		c = d.parse("%s leading=%s fence=%d", strings.Join(words, " "), token.Scope, token.Fence)
	case "worker":
		c = d.parse("open %s stands=shard reports=1 ttl=3s process=%s", l.Str("member", l.At(0)), strings.Join(words[1:], " "))
	case "opens", "releases", "lapses", "readies", "rests":
		if c = d.answerOf(l); c == nil {
			return nil
		}
	default:
		c = d.parse("%s", strings.Join(words, " "))
		if l.Key["verbose"] != "" {
			inflate(c)
		}
	}
	more := &logpb.Command{}
	if err := prototext.Unmarshal([]byte(fields), more); err != nil {
		panic(err)
	}
	proto.Merge(c, more)
	return []*logpb.Command{c}
}

// inflate gives a new session the longest labels, and any other command the longest texts.
func inflate(c *logpb.Command) {
	open := c.GetOpenSession()
	if open == nil {
		c.Actor, c.Why, c.CorrelationId = strings.Repeat("a", core.MaxActor), strings.Repeat("w", core.MaxWhy), strings.Repeat("c", core.MaxCorrelationID)
		return
	}
	open.Labels = map[string]string{}
	for i := range core.MaxLabels {
		open.Labels[fmt.Sprintf("k%0*d", core.MaxLabelKey-1, i)] = strings.Repeat("v", core.MaxLabelValue)
	}
}

// answerOf returns what a session says about the named scopes, or else about all that it leads. It returns nil if there are none.
func (d *driver) answerOf(l coretest.Line) *logpb.Command {
	r, scopes := &logpb.Resign{Session: l.NumAt(0), Lapsed: l.Verb == "lapses"}, l.Pos[1:]
	held := func() []*logpb.Leadership {
		return slices.DeleteFunc(d.led(core.SessionID(r.Session)), func(x *logpb.Leadership) bool {
			return len(scopes) > 0 && !slices.Contains(scopes, x.Scope)
		})
	}
	switch l.Verb {
	case "readies":
		r.Ready = scopes
	case "rests":
		r.Rests = scopes
	case "opens":
		r.Opened = held()
	default:
		r.GivenUp = held()
	}
	if len(r.Ready)+len(r.Rests)+len(r.Opened)+len(r.GivenUp) == 0 {
		return nil
	}
	return &logpb.Command{Kind: &logpb.Command_Resign{Resign: r}}
}
