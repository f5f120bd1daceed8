package leases

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/leaseapi"
)

// metadata is an ObjectMeta as decoded from JSON. The labels, annotations, owner references and finalizers of a Lease
// are stored in the labels of its holder's session. If the Lease was created without a holder, the labels of its scope
// store the metadata that it shows while it is free. The registry changes neither set of labels.
type metadata object

// maxMetadata is the most bytes of JSON that fit. One label is left for the holder or the duration.
const maxMetadata = (core.MaxLabels - 1) * core.MaxLabelValue * 3 / 4

// metadataIn returns the metadata that [metadata.store] put into labels. It is never nil.
func metadataIn(labels map[string]string) metadata {
	var m metadata
	if json.Unmarshal(leaseapi.MetadataInLabels(labels), &m) != nil {
		return metadata{} // there is none, or another kind of member uses these label names
	}
	return metadata{}.merged(m)
}

// store adds the metadata to labels.
func (m metadata) store(labels map[string]string) error {
	if len(m) == 0 {
		return nil
	}
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if len(data) > maxMetadata {
		return core.Invalid("metadata", "labels, annotations, owner references and finalizers take %d bytes as JSON; the limit is %d", len(data), maxMetadata)
	}
	for i, part := range slices.Collect(slices.Chunk(base64.RawStdEncoding.AppendEncode(nil, data), core.MaxLabelValue)) {
		labels[leaseapi.MetadataLabel+strconv.Itoa(i)] = string(part)
	}
	return nil
}

// merged applies a JSON merge patch. The result has only the stored fields, and none that is empty.
func (m metadata) merged(patch metadata) metadata {
	result := metadata{}
	for _, field := range []string{"labels", "annotations"} {
		entries := object{}
		changes, patched := patch[field].(object)
		if _, present := patch[field]; patched || !present {
			old, _ := m[field].(object)
			maps.Copy(entries, old)
		}
		maps.Copy(entries, changes)
		maps.DeleteFunc(entries, func(key string, value any) bool {
			return value == nil || field == "annotations" && key == leaseapi.FenceAnnotation // the server sets the fence
		})
		if len(entries) > 0 {
			result[field] = entries
		}
	}
	for _, field := range []string{"ownerReferences", "finalizers"} {
		value, present := patch[field]
		if !present {
			value = m[field]
		}
		if list, _ := value.([]any); len(list) > 0 {
			result[field] = list
		}
	}
	return result
}

// metadataAfter returns the metadata that the write asks the Lease to have.
func (c *claim) metadataAfter(now *lease) metadata {
	if c.patch {
		return now.stored().merged(c.metadata)
	}
	return metadata{}.merged(c.metadata)
}

// changesMetadata reports whether the write asks for other metadata than the Lease has.
func (c *claim) changesMetadata(now *lease) bool {
	return !reflect.DeepEqual(c.metadataAfter(now), now.stored())
}
