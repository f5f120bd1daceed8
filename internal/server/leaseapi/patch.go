package leaseapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"

	"github.com/omnirelay/leadership/core/registry"
)

const (
	maxPatchOperations = 256 // of a JSON patch
	maxListItems       = 256 // finalizers, or owner references
)

// patch is the body of a PATCH request.
type patch struct {
	kind       string          // its media type
	document   object          // all kinds but JSON patches
	operations jsonpatch.Patch // a JSON patch
}

func decodePatch(r *http.Request, body []byte) (p *patch, err error) {
	switch p = (&patch{kind: mediaType(r)}); p.kind {
	case typeJSONPatch:
		p.operations, err = jsonpatch.DecodePatch(body)
	case typeMergePatch, typeStrategicPatch:
		p.document, err = fromJSON(body)
	case typeApplyPatch:
		p.document, err = fromYAML(body)
	default:
		return nil, unsupportedType(r, typeJSONPatch, typeMergePatch, typeStrategicPatch, typeApplyPatch)
	}
	if err != nil {
		return nil, badRequest("invalid patch: %.200s", err.Error())
	}
	for key, value := range child(p.document, "metadata") {
		if list, _ := value.([]any); len(list) > maxListItems {
			return nil, Failure(http.StatusRequestEntityTooLarge, fmt.Sprintf("metadata.%.60s has %d items; at most %d are allowed", key, len(list), maxListItems))
		}
	}
	if n := len(p.operations); n > maxPatchOperations {
		return nil, Failure(http.StatusRequestEntityTooLarge, fmt.Sprintf("the patch has %d operations; at most %d are allowed", n, maxPatchOperations))
	}
	return p, nil
}

// mentions reports whether the patch sets, removes or tests a field of the spec.
func (p *patch) mentions(field string) bool {
	if _, found := child(p.document, "spec")[field]; found {
		return true
	}
	return slices.ContainsFunc(p.operations, func(op jsonpatch.Operation) bool {
		path, _ := op.Path() // an operation without a path fails when it is applied
		return path == "/spec/"+field || path == "/spec" || path == ""
	})
}

// conditional reports whether the patch applies only to one version of the Lease.
func (p *patch) conditional() bool {
	version, _ := child(p.document, "metadata")["resourceVersion"].(string)
	return version != "" || slices.ContainsFunc(p.operations, func(op jsonpatch.Operation) bool {
		path, _ := op.Path()
		return path == "/metadata/resourceVersion" && op.Kind() != "remove"
	})
}

// applyTo returns the result of any kind of patch but server-side apply. It may modify o.
func (p *patch) applyTo(o object) (object, error) {
	switch p.kind {
	case typeMergePatch:
		return mergePatch(o, p.document), nil
	case typeStrategicPatch:
		return strategicPatch(o, p.document)
	}
	data := encode(o)
	for i, op := range p.operations {
		var err error
		if data, err = applyOperation(op, data); err != nil {
			return nil, Failure(http.StatusUnprocessableEntity, fmt.Sprintf("operation %d of the patch failed: %.200s", i, err.Error()))
		}
		if len(data) > 2*registry.MaxLeaseObject { // each copy operation can double it
			return nil, Failure(http.StatusRequestEntityTooLarge, fmt.Sprintf("the patch makes the Lease larger than %d bytes", registry.MaxLeaseObject))
		}
	}
	o, err := fromJSON(data)
	if err != nil {
		return nil, Failure(http.StatusUnprocessableEntity, fmt.Sprintf("the result of the patch is not a Lease: %.200s", err.Error()))
	}
	return o, nil
}

// applyOperation uses the library version that kube-apiserver uses, which panics on some malformed operations.
func applyOperation(op jsonpatch.Operation, data []byte) (result []byte, err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("malformed %q operation", op.Kind())
		}
	}()
	return jsonpatch.Patch{op}.Apply(data)
}

// mergePatch applies a JSON merge patch (RFC 7386). It may modify o, which may be nil.
func mergePatch(o, patch object) object {
	if o == nil {
		o = object{}
	}
	for key, value := range patch {
		switch value := value.(type) {
		case nil:
			delete(o, key)
		case object:
			o[key] = mergePatch(child(o, key), value)
		default:
			o[key] = value
		}
	}
	return o
}

// strategicPatch applies a strategic merge patch. It differs from a merge patch by its directives, which begin with a
// dollar sign, and by merging lists. It may modify o, which may be nil.
func strategicPatch(o, patch object) (_ object, err error) {
	switch directive := patch["$patch"]; {
	case directive == "delete":
		return object{}, nil
	case directive != nil && directive != "replace":
		return nil, badRequest("invalid $patch directive %.60s; use replace or delete", encode(directive))
	case directive == "replace" || o == nil:
		o = object{}
	}
	if retained, found := patch["$retainKeys"].([]any); found {
		for key := range o {
			if !slices.Contains(retained, any(key)) {
				delete(o, key)
			}
		}
	}
	for key, value := range patch {
		nested, isObject := value.(object)
		_, isList := value.([]any)
		switch {
		case strings.HasPrefix(key, "$") || isList && slices.Contains(mergedLists, key):
		case value == nil:
			delete(o, key)
		case isObject && o[key] == nil && nested["$patch"] != nil: // Kubernetes drops a directive for a missing field
		case isObject:
			if o[key], err = strategicPatch(child(o, key), nested); err != nil {
				return nil, err
			}
		default:
			o[key] = value
		}
	}
	for _, key := range mergedLists {
		if list, patched := patchList(o, patch, key); patched {
			o[key] = list
		}
	}
	return o, nil
}

// mergedLists are the lists of a Lease whose items are merged by [itemKey].
var mergedLists = []string{"finalizers", "ownerReferences"}

// itemKey identifies an owner reference by its uid, and a finalizer by its name.
func itemKey(item any) string {
	if owner, is := item.(object); is {
		item = owner["uid"]
	}
	key, _ := item.(string) // other items are refused when the result is decoded
	return key
}

func indexOf(list []any, item any) int {
	key := itemKey(item)
	return slices.IndexFunc(list, func(other any) bool { return itemKey(other) == key })
}

// patchList applies the items and directives that a strategic merge patch has for one list of o.
func patchList(o, patch object, key string) (list []any, patched bool) {
	old, _ := o[key].([]any)
	items, hasItems := patch[key].([]any)
	deleted, hasDeleted := patch["$deleteFromPrimitiveList/"+key].([]any)
	order, hasOrder := patch["$setElementOrder/"+key].([]any)
	list = slices.Clone(old)
	if slices.ContainsFunc(items, func(item any) bool { return directiveOf(item) == "replace" }) {
		list = nil
	}
	for _, item := range items {
		owner, isOwner := item.(object)
		switch at := indexOf(list, item); {
		case directiveOf(item) == "delete":
			deleted = append(slices.Clip(deleted), item)
		case directiveOf(item) != nil:
		case at < 0:
			list = append(list, item)
		case isOwner:
			before, _ := list[at].(object)
			list[at] = mergePatch(before, owner)
		}
	}
	list = slices.DeleteFunc(list, func(item any) bool { return indexOf(deleted, item) >= 0 })
	if !hasOrder {
		order = items
	}
	return sortItems(list, order, old), hasItems || hasDeleted || hasOrder
}

func directiveOf(item any) any {
	o, _ := item.(object)
	return o["$patch"]
}

// sortItems puts the items that a patch names into its order. Each other item goes before the first of these that it
// preceded in the old list, but after new ones.
func sortItems(list, order, old []any) (sorted []any) {
	var named, others []any
	for _, item := range list {
		if indexOf(order, item) >= 0 {
			named = append(named, item)
		} else {
			others = append(others, item)
		}
	}
	slices.SortStableFunc(named, func(a, b any) int { return indexOf(order, a) - indexOf(order, b) })
	for _, item := range named {
		for len(others) > 0 && indexOf(old, others[0]) < indexOf(old, item) {
			sorted, others = append(sorted, others[0]), others[1:]
		}
		sorted = append(sorted, item)
	}
	return append(sorted, others...)
}
