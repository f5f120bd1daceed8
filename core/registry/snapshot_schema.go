package registry

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// schema describes the encoding of a message. It checks a snapshot's bytes many times faster than hasUnknown checks the decoded
// state, and every process in direct mode reads a snapshot when it starts.
type schema struct {
	message protoreflect.MessageDescriptor
	fields  []*schemaField // by number; filled on first use
}

type schemaField struct {
	wireType protowire.Type
	packed   bool // a list of numbers, which may also come as bytes
	enum     protoreflect.EnumValueDescriptors
	inner    *schema
}

// knows reports whether data, which must decode, has only known fields and enum values. In doubt it returns false.
func (s *schema) knows(data []byte) bool {
	for len(data) > 0 {
		number, wireType, n := protowire.ConsumeTag(data)
		f := s.field(number)
		if n < 0 || f == nil {
			return false
		}
		known := false
		switch data = data[n:]; wireType {
		case protowire.VarintType:
			var v uint64
			v, n = protowire.ConsumeVarint(data)
			known = f.wireType == wireType && (f.enum == nil || f.enum.ByNumber(protoreflect.EnumNumber(v)) != nil)
		case protowire.BytesType:
			var v []byte
			v, n = protowire.ConsumeBytes(data)
			known = f.packed || f.wireType == wireType && (f.inner == nil || f.inner.knows(v))
		}
		if n < 0 || !known {
			return false
		}
		data = data[n:]
	}
	return true
}

// field returns nil if the number is unknown, or has a kind that the state does not use.
func (s *schema) field(number protowire.Number) *schemaField {
	if int(number) < len(s.fields) && s.fields[number] != nil {
		return s.fields[number]
	}
	d := s.message.Fields().ByNumber(number)
	if d == nil {
		return nil
	}
	f := &schemaField{wireType: protowire.BytesType}
	switch d.Kind() {
	case protoreflect.StringKind, protoreflect.BytesKind:
	case protoreflect.MessageKind:
		f.inner = &schema{message: d.Message()}
	case protoreflect.EnumKind:
		f.wireType, f.enum = protowire.VarintType, d.Enum().Values()
	case protoreflect.BoolKind, protoreflect.Int32Kind, protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind,
		protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		f.wireType, f.packed = protowire.VarintType, d.IsList()
	default:
		return nil
	}
	for len(s.fields) <= int(number) {
		s.fields = append(s.fields, nil)
	}
	s.fields[number] = f
	return f
}
