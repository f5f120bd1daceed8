package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// generate returns the page for a schema with one field that has this comment.
func generate(t *testing.T, comment string) (string, error) {
	t.Helper()
	set := &descriptorpb.FileDescriptorSet{}
	if err := prototext.Unmarshal([]byte(`file {name: "a.proto" package: "`+pkg+`" syntax: "proto3"
		message_type {name: "Job" field {name: "id" number: 1 type: TYPE_STRING label: LABEL_OPTIONAL}}
		source_code_info {location {path: [4, 0, 2, 0] span: [1, 1, 2] leading_comments: "`+comment+`"}}}`), set); err != nil {
		t.Fatal(err)
	}
	data, err := proto.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	image := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(image, data, 0o600); err != nil {
		t.Fatal(err)
	}
	var page strings.Builder
	err = write(&page, image)
	return page.String(), err
}

func TestEveryFieldNeedsADescription(t *testing.T) {
	if page, err := generate(t, " The id."); err != nil || !strings.Contains(page, "| `id` | 1 | string | The id. |") {
		t.Errorf("a described field: got error %v and page\n%s", err, page)
	}
	if _, err := generate(t, " "); err == nil || !strings.Contains(err.Error(), "Job.id") {
		t.Errorf("an undescribed field: got %v, want an error that names it", err)
	}
}
