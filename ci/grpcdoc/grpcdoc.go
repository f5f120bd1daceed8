// Grpcdoc generates the gRPC reference of a release from the comments in the public schemas. It fails if a
// service, method, field or enum value has no comment.
//
// usage: grpcdoc IMAGE, with the schemas as buf builds them; writes to standard output
package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// pkg is the package of the public schemas.
const pkg = "omnirelay.mesh.control.v1"

const introduction = `# gRPC reference

This page describes every service and message of the package ` + "`%s`" + `. Nodes serve them on
their gRPC listener, together with the standard health and reflection services. The [HTTP API](api.md) accepts the same
messages as JSON, and [Errors](errors.md) explains the status codes.

The page is generated from ` + "`wire/controlpb/*.proto`."

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: grpcdoc IMAGE")
		os.Exit(64)
	}
	if err := write(os.Stdout, os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "grpcdoc:", err)
		os.Exit(1)
	}
}

func write(w io.Writer, image string) error {
	files, err := public(image)
	if err != nil {
		return fmt.Errorf("%s: %w", image, err)
	}
	d := &page{}
	d.line(introduction, pkg)
	for _, f := range files {
		each(f.Services(), d.service)
	}
	d.line("\n## Messages")
	for _, f := range files {
		each(f.Messages(), d.message)
		each(f.Enums(), d.enum)
	}
	if len(d.undescribed) > 0 {
		return fmt.Errorf("add a comment above each of these in wire/controlpb: %s", strings.Join(d.undescribed, ", "))
	}
	_, err = io.WriteString(w, d.String())
	return err
}

// public are the files of the package, by name.
func public(image string) ([]protoreflect.FileDescriptor, error) {
	data, err := os.ReadFile(image)
	if err != nil {
		return nil, err
	}
	set := &descriptorpb.FileDescriptorSet{}
	if err := proto.Unmarshal(data, set); err != nil {
		return nil, err
	}
	all, err := protodesc.NewFiles(set)
	if err != nil {
		return nil, err
	}
	var files []protoreflect.FileDescriptor
	all.RangeFilesByPackage(pkg, func(f protoreflect.FileDescriptor) bool {
		files = append(files, f)
		return true
	})
	slices.SortFunc(files, func(a, b protoreflect.FileDescriptor) int { return strings.Compare(a.Path(), b.Path()) })
	return files, nil
}

// list is what descriptors come in.
type list[D any] interface {
	Len() int
	Get(i int) D
}

func each[D any](all list[D], f func(D)) {
	for i := range all.Len() {
		f(all.Get(i))
	}
}

// page is the text being written.
type page struct {
	strings.Builder
	undescribed []string // the names that lack a comment
}

func (d *page) line(format string, args ...any) { fmt.Fprintf(d, format+"\n", args...) }

func (d *page) service(s protoreflect.ServiceDescriptor) {
	d.line("\n## %s\n\n%s\n", s.Name(), d.required(s))
	d.line("| Method | Request | Response | Description |\n|---|---|---|---|")
	each(s.Methods(), func(m protoreflect.MethodDescriptor) {
		d.line("| `%s` | %s | %s | %s |", m.Name(), flow(m.IsStreamingClient(), m.Input()), flow(m.IsStreamingServer(), m.Output()), d.cell(m))
	})
}

func flow(streaming bool, m protoreflect.MessageDescriptor) string {
	if streaming {
		return "stream of " + link(m)
	}
	return link(m)
}

func (d *page) message(m protoreflect.MessageDescriptor) {
	if m.IsMapEntry() {
		return
	}
	d.line("\n### %s", m.Name())
	if text := comment(m); text != "" {
		d.line("\n%s", text)
	}
	if m.Fields().Len() == 0 {
		return
	}
	d.line("\n| Field | Number | Type | Description |\n|---|---|---|---|")
	each(m.Fields(), func(f protoreflect.FieldDescriptor) {
		d.line("| `%s` | %d | %s | %s |", f.Name(), f.Number(), kind(f), d.cell(f))
	})
}

func kind(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return fmt.Sprintf("map of %s to %s", f.MapKey().Kind(), scalar(f.MapValue()))
	case f.IsList():
		return "list of " + scalar(f)
	case f.HasOptionalKeyword():
		return "optional " + scalar(f)
	case f.ContainingOneof() != nil:
		return scalar(f) + ", one of `" + string(f.ContainingOneof().Name()) + "`"
	}
	return scalar(f)
}

func scalar(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return link(f.Message())
	case f.Enum() != nil:
		return link(f.Enum())
	}
	return f.Kind().String()
}

func link(t protoreflect.Descriptor) string {
	if t.ParentFile().Package() != pkg {
		return "`" + string(t.FullName()) + "`"
	}
	return fmt.Sprintf("[%s](#%s)", t.Name(), strings.ToLower(string(t.Name())))
}

func (d *page) enum(e protoreflect.EnumDescriptor) {
	d.line("\n### %s", e.Name())
	if text := comment(e); text != "" {
		d.line("\n%s", text)
	}
	d.line("\n| Value | Number | Description |\n|---|---|---|")
	each(e.Values(), func(v protoreflect.EnumValueDescriptor) {
		d.line("| `%s` | %d | %s |", v.Name(), v.Number(), d.cell(v))
	})
}

func comment(of protoreflect.Descriptor) string {
	text := of.ParentFile().SourceLocations().ByDescriptor(of).LeadingComments
	var lines []string
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimSpace(line))
	}
	return strings.TrimSpace(strings.Join(lines, "\n"))
}

// required returns a comment, and records it if it is missing.
func (d *page) required(of protoreflect.Descriptor) string {
	text := comment(of)
	if text == "" {
		d.undescribed = append(d.undescribed, strings.TrimPrefix(string(of.FullName()), pkg+"."))
	}
	return text
}

// cell returns a required comment, formatted for a table row.
func (d *page) cell(of protoreflect.Descriptor) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(d.required(of)), " "), "|", `\|`)
}
