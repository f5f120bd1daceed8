package leaseapi

import (
	"bytes"
	"errors"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// client-go sends protobuf by default: runtime.Unknown{1: TypeMeta, 2: the object}. Kubernetes never changes the field
// numbers. The functions here return the form that the object has in JSON.

// fromProtobuf decodes the envelope, and has convert read the object in it.
func fromProtobuf(body []byte, convert func(message) object) (object, error) {
	data, marked := bytes.CutPrefix(body, []byte("k8s\x00"))
	broken := !marked
	envelope := parseMessage(data, &broken)
	types, o := envelope.message(1), convert(envelope.message(2))
	o["apiVersion"], o["kind"] = types.text(1), types.text(2)
	if broken {
		return nil, errors.New("not in the Kubernetes protobuf encoding")
	}
	return o, nil
}

// leaseFromProtobuf decodes a Lease in the Kubernetes protobuf encoding, and returns it as decoded JSON.
func leaseFromProtobuf(body []byte) (map[string]any, error) {
	return fromProtobuf(body, func(m message) object {
		return object{"metadata": metadataFromProtobuf(m.message(1)), "spec": specFromProtobuf(m.message(2))}
	})
}

func specFromProtobuf(m message) object {
	spec := object{"acquireTime": m.time(3), "renewTime": m.time(4)}
	for number, name := range map[protowire.Number]string{1: "holderIdentity", 6: "strategy", 7: "preferredHolder"} {
		if len(m.bytes[number]) > 0 {
			spec[name] = m.text(number)
		}
	}
	for number, name := range map[protowire.Number]string{2: "leaseDurationSeconds", 5: "leaseTransitions"} {
		if n, set := m.numbers[number]; set {
			spec[name] = int32(n)
		}
	}
	return spec
}

func metadataFromProtobuf(meta message) object {
	var owners []any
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
	return object{"name": meta.text(1), "generateName": meta.text(2), "namespace": meta.text(3), "uid": meta.text(5), "resourceVersion": meta.text(6),
		"labels": meta.textMap(11), "annotations": meta.textMap(12), "ownerReferences": owners, "finalizers": meta.texts(14)}
}

func deleteOptionsFromProtobuf(body []byte) (object, error) {
	return fromProtobuf(body, func(m message) object {
		preconditions, sent := object{}, m.message(2)
		for number, name := range map[protowire.Number]string{1: "uid", 2: "resourceVersion"} {
			if len(sent.bytes[number]) > 0 {
				preconditions[name] = sent.text(number)
			}
		}
		return object{"preconditions": preconditions, "dryRun": m.texts(5)}
	})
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

// time returns nil for an absent or empty field.
func (m message) time(n protowire.Number) any {
	t := m.message(n)
	if len(t.numbers) == 0 {
		return nil
	}
	return string(micro(time.Unix(int64(t.numbers[1]), int64(t.numbers[2]))))
}

func (m message) texts(n protowire.Number) (all []any) {
	for _, data := range m.bytes[n] {
		all = append(all, string(data))
	}
	return all
}

func (m message) textMap(n protowire.Number) object {
	all := object{}
	for _, data := range m.bytes[n] {
		entry := parseMessage(data, m.broken)
		all[entry.text(1)] = entry.text(2)
	}
	return all
}
