package wire

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// JSON encodes m as the HTTP API does. Fields appear in schema order with camelCase names, and only absent messages
// and absent optional fields are omitted. Unlike protojson, it writes 64-bit integers as numbers. Times are RFC
// 3339, and durations are seconds, such as "1.8s".
func JSON(m proto.Message) []byte { return appendMessage(nil, m.ProtoReflect()) }

func appendMessage(b []byte, m protoreflect.Message) []byte {
	switch known := m.Interface().(type) {
	case *timestamppb.Timestamp:
		return append(known.AsTime().AppendFormat(append(b, '"'), time.RFC3339Nano), '"')
	case *durationpb.Duration:
		return appendText(b, seconds(known))
	}
	b = append(b, '{')
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		has := m.Has(field)
		if !has && field.HasPresence() {
			continue
		}
		if b[len(b)-1] != '{' {
			b = append(b, ',')
		}
		b = append(appendText(b, field.JSONName()), ':')
		if has {
			b = appendField(b, field, m.Get(field))
		} else { // most fields are empty, and Get is slow
			b = appendEmpty(b, field)
		}
	}
	return append(b, '}')
}

func appendEmpty(b []byte, field protoreflect.FieldDescriptor) []byte {
	switch {
	case field.IsMap():
		return append(b, "{}"...)
	case field.IsList():
		return append(b, "[]"...)
	}
	return appendValue(b, field, field.Default())
}

func appendField(b []byte, field protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch {
	case field.IsMap():
		return appendMap(b, v.Map())
	case field.IsList():
		b = append(b, '[')
		list := v.List()
		for i := range list.Len() {
			if i > 0 {
				b = append(b, ',')
			}
			if cap(b)-len(b) < len(b)/16 { // append grows a large buffer in small steps, and copies it each time
				b = slices.Grow(b, len(b))
			}
			b = appendValue(b, field, list.Get(i))
		}
		return append(b, ']')
	}
	return appendValue(b, field, v)
}

// appendMap writes a map of texts, which is the only kind there is, in the order of its keys.
func appendMap(b []byte, m protoreflect.Map) []byte {
	pairs := make([][2]string, 0, m.Len())
	m.Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
		pairs = append(pairs, [2]string{k.String(), v.String()})
		return true
	})
	slices.SortFunc(pairs, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	b = append(b, '{')
	for i, pair := range pairs {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendText(append(appendText(b, pair[0]), ':'), pair[1])
	}
	return append(b, '}')
}

func appendValue(b []byte, field protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch field.Kind() {
	case protoreflect.MessageKind:
		return appendMessage(b, v.Message())
	case protoreflect.StringKind:
		return appendText(b, v.String())
	case protoreflect.BoolKind:
		return strconv.AppendBool(b, v.Bool())
	case protoreflect.Uint32Kind, protoreflect.Uint64Kind:
		return strconv.AppendUint(b, v.Uint(), 10)
	case protoreflect.Int32Kind, protoreflect.Int64Kind:
		return strconv.AppendInt(b, v.Int(), 10)
	case protoreflect.EnumKind:
		if value := field.Enum().Values().ByNumber(v.Enum()); value != nil {
			return appendText(b, string(value.Name()))
		}
		return strconv.AppendInt(b, int64(v.Enum()), 10) // of a later version
	}
	panic(fmt.Sprintf("wire: %s is a %s, which this JSON encoder does not support", field.FullName(), field.Kind()))
}

// appendText writes a string. Nearly all need no escapes, and the others are left to package json.
func appendText(b []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			return appendEscaped(b, text)
		}
	}
	return append(append(append(b, '"'), text...), '"')
}

func appendEscaped(b []byte, text string) []byte {
	data, err := json.Marshal(text)
	if err != nil {
		panic(err) // texts always encode
	}
	return append(b, data...)
}

// seconds writes d as Proto JSON does, without zeros at the end: 1.8s.
func seconds(d *durationpb.Duration) string {
	sign, whole, nanos := "", d.GetSeconds(), d.GetNanos()
	if whole < 0 || nanos < 0 {
		sign, whole, nanos = "-", -whole, -nanos
	}
	text := fmt.Sprintf("%s%d", sign, whole)
	if nanos != 0 {
		text += strings.TrimRight(fmt.Sprintf(".%09d", nanos), "0")
	}
	return text + "s"
}
