package kubernetes

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/omnirelay/leadership/core"
)

// fromProto reads runtime.Unknown{1: TypeMeta, 2: Lease{1: ObjectMeta, 2: LeaseSpec}}. Kubernetes never changes
// these field numbers.
func fromProto(body []byte) (*claim, error) {
	data, marked := bytes.CutPrefix(body, []byte("k8s\x00"))
	broken := !marked
	envelope := parseMessage(data, &broken)
	types, lease := envelope.message(1), envelope.message(2)
	meta, spec := lease.message(1), lease.message(2)
	c := &claim{
		apiVersion: types.text(1), kind: types.text(2),
		name: meta.text(1), namespace: meta.text(3), uid: meta.text(5), version: meta.text(6), metadata: metadataFromProto(meta),
		holder: spec.text(1), hasHolder: len(spec.bytes[1]) > 0, seconds: int32(spec.numbers[2]),
		acquired: spec.time(3), renewed: spec.time(4), coordinated: spec.text(6) != "" || spec.text(7) != "",
	}
	if broken {
		return nil, core.Invalid("body", "not a valid Lease in the Kubernetes protobuf encoding")
	}
	return c, nil
}

// metadataFromProto returns the stored fields of an ObjectMeta in the form that they have in JSON.
func metadataFromProto(meta message) metadata {
	var owners, finalizers []any
	for _, data := range meta.bytes[13] {
		m := parseMessage(data, meta.broken)
		owner := object{"kind": m.text(1), "name": m.text(3), "uid": m.text(4), "apiVersion": m.text(5)}
		for number, name := range map[protowire.Number]string{6: "controller", 7: "blockOwnerDeletion"} {
			if flag, set := m.numbers[number]; set {
				owner[name] = flag != 0
			}
		}
		owners = append(owners, owner)
	}
	for _, name := range meta.bytes[14] {
		finalizers = append(finalizers, string(name))
	}
	return metadata{"labels": meta.textMap(11), "annotations": meta.textMap(12), "ownerReferences": owners, "finalizers": finalizers}
}

// message holds the fields of one protobuf message.
type message struct {
	bytes   map[protowire.Number][][]byte
	numbers map[protowire.Number]uint64
	broken  *bool // set when this message, or one within it, is malformed
}

func parseMessage(data []byte, broken *bool) message {
	m := message{map[protowire.Number][][]byte{}, map[protowire.Number]uint64{}, broken}
	for len(data) > 0 {
		n, kind, tag := protowire.ConsumeTag(data)
		size := -1
		if tag >= 0 {
			size = protowire.ConsumeFieldValue(n, kind, data[tag:])
		}
		if size < 0 {
			*broken = true
			break
		}
		value := data[tag : tag+size]
		data = data[tag+size:]
		if kind == protowire.VarintType {
			m.numbers[n], _ = protowire.ConsumeVarint(value)
		} else if kind == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(value)
			m.bytes[n] = append(m.bytes[n], content)
		}
	}
	return m
}

func (m message) last(n protowire.Number) []byte {
	if all := m.bytes[n]; len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}

func (m message) text(n protowire.Number) string { return string(m.last(n)) }

func (m message) message(n protowire.Number) message { return parseMessage(m.last(n), m.broken) }

// time returns the zero time for an absent or empty field.
func (m message) time(n protowire.Number) time.Time {
	t := m.message(n)
	if len(t.numbers) == 0 {
		return time.Time{}
	}
	return time.Unix(int64(t.numbers[1]), int64(t.numbers[2]))
}

func (m message) textMap(n protowire.Number) object {
	all := object{}
	for _, data := range m.bytes[n] {
		entry := parseMessage(data, m.broken)
		all[entry.text(1)] = entry.text(2)
	}
	return all
}
