package inputfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// JSON is like [json.Unmarshal] for text that a person wrote. Errors name the line. It refuses a key that is set twice,
// and an unknown key that is a misspelling of a missing field. Other unknown keys are ignored, because tools and later
// releases may add their own.
func JSON(text []byte, into any) error {
	err := json.Unmarshal(text, into)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d: %w", lineAt(text, int(e.Offset)-1), err)
	}
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("line %d: %w", lineAt(text, int(e.Offset)), err)
	}
	if err != nil {
		return err
	}
	return keyChecker{json.NewDecoder(bytes.NewReader(text)), text}.value(reflect.TypeOf(into))
}

// keyChecker reads JSON that is known to fit a type.
type keyChecker struct {
	*json.Decoder
	text []byte
}

func (c keyChecker) value(t reflect.Type) error {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t == nil || t.Kind() != reflect.Struct && t.Kind() != reflect.Map && t.Kind() != reflect.Slice {
		return c.Decode(new(json.RawMessage))
	}
	token, err := c.Token()
	switch token {
	case json.Delim('{'):
		err = c.object(t)
	case json.Delim('['):
		for err == nil && c.More() {
			err = c.value(t.Elem())
		}
	default:
		return err
	}
	if err == nil {
		_, err = c.Token()
	}
	return err
}

func (c keyChecker) object(t reflect.Type) error {
	offsets := map[string]int{}
	var unknown []string
	for c.More() {
		token, err := c.Token()
		if err != nil {
			return err
		}
		key, inner := fieldOf(t, fmt.Sprint(token))
		offset := int(c.InputOffset())
		if first, twice := offsets[key]; twice && inner != nil {
			return fmt.Errorf("line %d: %.40q is already set on line %d; keep one", lineAt(c.text, offset), key, lineAt(c.text, first))
		}
		if offsets[key] = offset; inner == nil {
			unknown = append(unknown, key)
		}
		if err := c.value(inner); err != nil {
			return err
		}
	}
	for _, key := range unknown {
		for field := range t.Fields() {
			if name := keyOf(field); offsets[name] == 0 && misspells(key, name) {
				return fmt.Errorf("line %d: unknown key %.40q; did you mean %q?", lineAt(c.text, offsets[key]), key, name)
			}
		}
	}
	return nil
}

// fieldOf returns the usual spelling and the type of a key in a struct or map. The type is nil for an unknown key.
func fieldOf(t reflect.Type, key string) (string, reflect.Type) {
	if t.Kind() == reflect.Map {
		return key, t.Elem()
	}
	for field := range t.Fields() {
		if name := keyOf(field); name != "-" && strings.EqualFold(name, key) {
			return name, field.Type
		}
	}
	return key, nil
}

func keyOf(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return name
}

// misspells reports whether key differs from name by one added, missing, wrong or swapped letter. Names of fewer than
// four letters are that close to too many other words.
func misspells(key, name string) bool {
	if len(name) < 4 {
		return false
	}
	a, b := strings.ToLower(key), strings.ToLower(name)
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}
