//go:build compat

package compat_test

import (
	"cmp"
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

// TestProtobufSchemas compares the schemas of the public API, of messages between nodes, and of stored data with the last
// release. A field may go if its number is reserved.
func TestProtobufSchemas(t *testing.T) {
	t.Parallel()
	wantLines(t, schemaChanges(t, released, today))
}

// image returns a file with all schemas of a source. It is a FileDescriptorSet.
func image(t *testing.T, s *source) string {
	t.Helper()
	return s.once(t, "schemas.binpb", func(path string) error {
		_, err := run(s.dir, "buf", "build", "--exclude-source-info", "-o", path)
		return err
	})
}

// schemaChanges returns the breaking changes that buf finds. TestOpenAPI compares the names in JSON.
func schemaChanges(t *testing.T, before, now *source) (changes []string) {
	t.Helper()
	const exitFoundChanges = 100
	out, err := run(now.out, "buf", "breaking", image(t, now), "--against", image(t, before),
		"--error-format", "json", "--config", `{"version":"v2","breaking":{"use":["WIRE","FIELD_SAME_NAME","RPC_NO_DELETE","PACKAGE_SERVICE_NO_DELETE"]}}`)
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

// changedNumbers returns the field and enum numbers that neither have their former meaning nor are reserved.
func changedNumbers(before, now map[string]string) (changed []string) {
	for _, number := range slices.Sorted(maps.Keys(before)) {
		if is := cmp.Or(now[number], "free"); is != before[number] && is != reserved {
			changed = append(changed, fmt.Sprintf("%s was %s, is %s", number, before[number], is))
		}
	}
	return changed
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
	before := version("message M { uint64 a = 1; string b = 2; bool f = 4; bool g = 5; reserved 9; } service S { rpc Call(M) returns (M); }")
	now := version("message M { uint64 a = 1; string c = 2; bool d = 3; reserved 4; bool e = 9; } service S {}")
	wantLines(t, changedNumbers(numbersOf(t, before), numbersOf(t, now)),
		"p.M 2 was string b, is string c", "p.M 5 was bool g, is free", "p.M 9 was reserved, is bool e")
	changes := strings.Join(schemaChanges(t, before, now), "\n")
	for _, want := range []string{`RPC "Call"`, `changed name from "b" to "c"`, `field "5"`, `reserved range "[9]"`} {
		if !strings.Contains(changes, want) {
			t.Errorf("buf did not report %s:\n%s", want, changes)
		}
	}
}
