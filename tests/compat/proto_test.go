//go:build compat

package compat_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// TestProtobufSchemas compares the schemas of the public API, of messages between nodes, and of stored data.
func TestProtobufSchemas(t *testing.T) {
	eachRelease(t, func(t *testing.T, r *source) {
		report(t, r, checkProto, schemaChanges(t, r, today))
		report(t, r, checkFieldNumbers, reusedNumbers(t, r, today))
	})
}

// image returns a file with all schemas of a source. It is a FileDescriptorSet.
func image(t *testing.T, s *source) string {
	t.Helper()
	return s.once(t, "schemas.binpb", func(path string) error {
		_, err := run(s.dir, "buf", "build", "--exclude-source-info", "-o", path)
		return err
	})
}

// schemaChanges returns the breaking changes that buf finds. Unlike WIRE_JSON, the PACKAGE rules include deleted RPCs.
func schemaChanges(t *testing.T, released, current *source) (changes []string) {
	t.Helper()
	const exitFoundChanges = 100
	out, err := run(current.out, "buf", "breaking", image(t, current), "--against", image(t, released),
		"--error-format", "json", "--config", `{"version":"v2","breaking":{"use":["WIRE_JSON","PACKAGE"]}}`)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != exitFoundChanges {
		must(t, err)
	}
	for _, line := range contentLines(out) {
		var change struct{ Path, Message string }
		must(t, json.Unmarshal([]byte(line), &change))
		changes = append(changes, change.Path+": "+change.Message)
	}
	return changes
}

// reusedNumbers returns the field and enum numbers that have one meaning in the release and another one now.
// The findings name both meanings, so an exception for one reuse does not cover the next.
func reusedNumbers(t *testing.T, released, current *source) (reused []string) {
	t.Helper()
	before, now := numbersOf(t, released), numbersOf(t, current)
	for _, number := range slices.Sorted(maps.Keys(now)) {
		if was, used := before[number]; used && was != now[number] && now[number] != reserved {
			reused = append(reused, fmt.Sprintf("%s was %s, is %s", number, was, now[number]))
		}
	}
	return reused
}

// reserved is the meaning of a field number in a reserved range.
const reserved = "reserved"

// numbersOf returns the meaning of each field and enum number, keyed like "log.v1.Resign 2".
func numbersOf(t *testing.T, s *source) map[string]string {
	t.Helper()
	var set descriptorpb.FileDescriptorSet
	must(t, proto.Unmarshal(readFile(t, image(t, s)), &set))
	files, err := protodesc.NewFiles(&set)
	must(t, err)
	all := map[string]string{}
	for file := range files.RangeFiles {
		if !strings.HasPrefix(string(file.Package()), "google.") {
			addNumbers(all, file.Messages(), file.Enums())
		}
	}
	return all
}

func addNumbers(all map[string]string, messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	add := func(parent protoreflect.Descriptor, number int32, meaning string) {
		all[fmt.Sprintf("%s %d", strings.TrimPrefix(string(parent.FullName()), "omnirelay.leadership."), number)] = meaning
	}
	for i := range enums.Len() {
		for values, j := enums.Get(i).Values(), 0; j < values.Len(); j++ {
			add(enums.Get(i), int32(values.Get(j).Number()), string(values.Get(j).Name()))
		}
	}
	for i := range messages.Len() {
		message := messages.Get(i)
		for fields, j := message.Fields(), 0; j < fields.Len(); j++ {
			add(message, int32(fields.Get(j).Number()), describeField(fields.Get(j)))
		}
		for ranges, j := message.ReservedRanges(), 0; j < ranges.Len(); j++ {
			// A range may end at the highest possible number. No message here comes near 1,000.
			for number := ranges.Get(j)[0]; number < min(ranges.Get(j)[1], 1000); number++ {
				add(message, int32(number), reserved)
			}
		}
		addNumbers(all, message.Messages(), message.Enums())
	}
}

func describeField(field protoreflect.FieldDescriptor) string {
	kind := field.Kind().String()
	if field.Message() != nil {
		kind = string(field.Message().Name())
	}
	if field.Cardinality() == protoreflect.Repeated {
		kind = "repeated " + kind
	}
	return kind + " " + string(field.Name())
}

func TestProtobufChecksFindBreaks(t *testing.T) {
	t.Parallel()
	version := func(schema string) *source {
		return sourceOf(t, map[string]string{"p.proto": `syntax = "proto3"; package p; ` + schema})
	}
	released := version("message M { uint64 a = 1; string b = 2; reserved 9; } service S { rpc Call(M) returns (M); }")
	current := version("message M { uint64 a = 1; string c = 2; bool d = 3; bool e = 9; } service S {}")
	wantLines(t, reusedNumbers(t, released, current), "p.M 2 was string b, is string c", "p.M 9 was reserved, is bool e")
	changes := strings.Join(schemaChanges(t, released, current), "\n")
	for _, want := range []string{`RPC "Call"`, `changed name from "b" to "c"`, `reserved range "[9]"`} {
		if !strings.Contains(changes, want) {
			t.Errorf("buf did not report %s:\n%s", want, changes)
		}
	}
}
