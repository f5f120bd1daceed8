package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
)

// decode reads data into m as Proto JSON. What is wrong is named by its place, like
// stands[2].selector.
func decode(data []byte, m proto.Message) error {
	if len(bytes.TrimSpace(data)) == 0 {
		return nil // as {}
	}
	err := protojson.Unmarshal(data, m)
	if err == nil {
		return nil
	}
	place, told := "body", wrongAt.FindStringSubmatch(err.Error())
	if told == nil {
		return core.Invalid(place, "%s", clip(err.Error()))
	}
	line, _ := strconv.Atoi(told[1])
	column, _ := strconv.Atoi(told[2])
	offset := column - 1
	for _, before := range bytes.SplitAfter(data, []byte("\n"))[:line-1] {
		offset += len(before)
	}
	if found, _ := placeOf(json.NewDecoder(bytes.NewReader(data)), int64(offset), ""); found != "" {
		place = found
	}
	return core.Invalid(place, "%s", clip(told[3]))
}

// wrongAt is how protojson says where something is wrong.
var wrongAt = regexp.MustCompile(`(?s)\(line (\d+):(\d+)\): (.*)`)

// placeOf reads the next value, which is called at, and returns what the byte at offset belongs
// to, if that is within.
func placeOf(d *json.Decoder, offset int64, at string) (place string, within bool) {
	t, err := d.Token()
	if err != nil || d.InputOffset() > offset {
		return at, true
	}
	for i := 0; (t == json.Delim('{') || t == json.Delim('[')) && d.More(); i++ {
		below := fmt.Sprintf("%s[%d]", at, i)
		if t == json.Delim('{') {
			name, err := d.Token()
			if err != nil {
				return at, true
			}
			if below = clip(fmt.Sprint(name)); at != "" {
				below = at + "." + below
			}
			if d.InputOffset() > offset {
				return below, true
			}
		}
		if place, within = placeOf(d, offset, below); within {
			return place, true
		}
	}
	if _, opened := t.(json.Delim); opened {
		_, err = d.Token() // the end of it
	}
	return at, err != nil || d.InputOffset() > offset
}
