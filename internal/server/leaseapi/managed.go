package leaseapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Server-side apply needs to know which manager set each field. A Lease has a fixed, shallow schema, so a field is a
// path of at most three elements.

const (
	operationApply  = "Apply"
	operationUpdate = "Update"
)

// managedFields is an entry of metadata.managedFields.
type managedFields struct {
	Manager    string    `json:"manager"`
	Operation  string    `json:"operation"`
	APIVersion string    `json:"apiVersion"`
	Time       time.Time `json:"time,omitzero"`
	FieldsType string    `json:"fieldsType"`
	Fields     fieldSet  `json:"fieldsV1"`
}

// fieldPath names a field. item is empty for a scalar, "." for a map or list itself, and otherwise the FieldsV1 key of
// one of its entries. An applied spec without fields has an empty field.
type fieldPath struct{ section, field, item string }

var holderPath = fieldPath{section: "spec", field: "holderIdentity"}

func (p fieldPath) String() string {
	path := "." + p.section + "." + p.field
	if key, isKey := strings.CutPrefix(p.item, "f:"); isKey {
		return path + "." + key
	}
	if uid, isOwner := strings.CutPrefix(p.item, `k:{"uid":`); isOwner {
		return path + "[uid=" + strings.TrimSuffix(uid, "}") + "]"
	}
	if value, isValue := strings.CutPrefix(p.item, "v:"); isValue {
		return path + "[=" + value + "]"
	}
	return path
}

// fieldSet is a set of fields. Its JSON is the FieldsV1 format.
type fieldSet map[fieldPath]bool

type fieldTree map[string]map[string]map[string]struct{}

func (s fieldSet) MarshalJSON() ([]byte, error) {
	tree := fieldTree{}
	for p := range s {
		section, field := "f:"+p.section, "f:"+p.field
		if tree[section] == nil {
			tree[section] = map[string]map[string]struct{}{}
		}
		if p.field != "" && tree[section][field] == nil {
			tree[section][field] = map[string]struct{}{}
		}
		if p.item != "" {
			tree[section][field][p.item] = struct{}{}
		}
	}
	for _, fields := range tree {
		for _, items := range fields {
			if len(items) == 1 {
				delete(items, ".") // a map or list without managed entries is written like a scalar
			}
		}
	}
	return json.Marshal(tree)
}

func (s *fieldSet) UnmarshalJSON(data []byte) error {
	var tree fieldTree
	if err := json.Unmarshal(data, &tree); err != nil {
		return err
	}
	*s = fieldSet{}
	for section, fields := range tree {
		if len(fields) == 0 {
			(*s)[fieldPath{section: strings.TrimPrefix(section, "f:")}] = true
		}
		for field, items := range fields {
			p := fieldPath{section: strings.TrimPrefix(section, "f:"), field: strings.TrimPrefix(field, "f:")}
			if len(items) == 0 && slices.Contains(collections, p.field) {
				p.item = "."
			}
			if len(items) == 0 {
				(*s)[p] = true
			}
			for p.item = range items {
				(*s)[p] = true
			}
		}
	}
	return nil
}

// collections are the fields of the metadata whose entries are managed one by one.
var collections = []string{"labels", "annotations", "finalizers", "ownerReferences"}

// fieldsOf returns the managed fields of a Lease with their values.
func fieldsOf(o object) map[fieldPath]any {
	fields, meta := map[fieldPath]any{}, child(o, "metadata")
	for name, value := range child(o, "spec") {
		fields[fieldPath{"spec", name, ""}] = value
	}
	if value, found := meta["generateName"]; found {
		fields[fieldPath{"metadata", "generateName", ""}] = value
	}
	for _, name := range collections {
		if meta[name] != nil {
			fields[fieldPath{"metadata", name, "."}] = true
		}
		for key, value := range child(meta, name) {
			fields[fieldPath{"metadata", name, "f:" + key}] = value
		}
		list, _ := meta[name].([]any)
		for _, item := range list {
			fields[fieldPath{"metadata", name, itemPath(item)}] = item
		}
	}
	return fields
}

func itemPath(item any) string {
	if owner, is := item.(object); is {
		return "k:" + string(encode(object{"uid": owner["uid"]}))
	}
	return "v:" + string(encode(item))
}

// removeField deletes a field from a Lease.
func removeField(o object, p fieldPath) {
	section := child(o, p.section)
	if list, isList := section[p.field].([]any); isList {
		section[p.field] = slices.DeleteFunc(list, func(item any) bool { return itemPath(item) == p.item })
	} else if p.item == "" {
		delete(section, p.field)
	} else {
		delete(child(section, p.field), strings.TrimPrefix(p.item, "f:"))
	}
}

// compareFields returns the fields that a write adds or modifies, and those that it removes. old may be nil.
func compareFields(old, next *lease) (changed, removed fieldSet) {
	before, after := fieldsOf(cmp.Or(old, &lease{}).object()), fieldsOf(next.object())
	changed, removed = fieldSet{}, fieldSet{}
	for p, value := range after {
		if !reflect.DeepEqual(before[p], value) {
			changed[p] = true
		}
	}
	for p := range before {
		if after[p] == nil {
			removed[p] = true
		}
	}
	return changed, removed
}

// managersOf returns a copy of the entries of a Lease, which may be nil, and the index of one manager's entry in it.
// That entry is added if it is missing.
func managersOf(l *lease, manager, operation string) (all []managedFields, own int) {
	all = slices.Clone(cmp.Or(l, &lease{}).Metadata.ManagedFields)
	for i := range all {
		all[i].Fields = maps.Clone(all[i].Fields)
	}
	if own = slices.IndexFunc(all, func(m managedFields) bool { return m.Manager == manager && m.Operation == operation }); own >= 0 {
		return all, own
	}
	return append(all, managedFields{Manager: manager, Operation: operation, APIVersion: apiVersion, FieldsType: "FieldsV1", Fields: fieldSet{}}), len(all)
}

// disown removes fields from all entries.
func disown(all []managedFields, sets ...fieldSet) {
	for _, m := range all {
		maps.DeleteFunc(m.Fields, func(p fieldPath, _ bool) bool {
			return slices.ContainsFunc(sets, func(s fieldSet) bool { return s[p] })
		})
	}
}

// sortManagers drops the empty entries and sorts the others.
func sortManagers(all []managedFields) []managedFields {
	all = slices.DeleteFunc(all, func(m managedFields) bool { return len(m.Fields) == 0 })
	slices.SortFunc(all, func(a, b managedFields) int {
		return cmp.Or(cmp.Compare(a.Operation, b.Operation), a.Time.Compare(b.Time), cmp.Compare(a.Manager, b.Manager))
	})
	return all
}

// trackUpdate makes a manager the only owner of the fields that it changed. old is nil for a new Lease.
func trackUpdate(old, next *lease, manager string) {
	changed, removed := compareFields(old, next)
	all, own := managersOf(old, manager, operationUpdate)
	disown(all, changed, removed)
	if len(changed) > 0 {
		maps.Copy(all[own].Fields, changed)
		all[own].Time = timestamp()
	}
	next.Metadata.ManagedFields = sortManagers(all)
}

// apply merges a manager's configuration into a Lease, which is nil if there is none. It removes the fields that the
// manager no longer sets, unless another manager owns them too.
func apply(old *lease, config object, manager string, force bool) (*lease, error) {
	applied := fieldSet{}
	for p := range fieldsOf(config) {
		if p.item != "." && p.item != "f:"+FenceAnnotation && p.field != "strategy" && p.field != "preferredHolder" {
			applied[p] = true
		}
	}
	if spec, found := config["spec"].(object); found && len(spec) == 0 {
		applied[fieldPath{section: "spec"}] = true
	}
	if old != nil && len(old.Metadata.ManagedFields) == 0 {
		old = old.clone()
		trackUpdate(nil, old, "before-first-apply")
	}
	all, own := managersOf(old, manager, operationApply)
	dropped := all[own].Fields
	all[own].Fields = applied
	merged := mergeConfiguration(cmp.Or(old, &lease{}).object(), config)
	for p := range dropped {
		if !slices.ContainsFunc(all, func(m managedFields) bool { return m.Fields[p] }) {
			removeField(merged, p)
		}
	}
	next, _, err := toLease(merged)
	if err != nil {
		return nil, badRequest("invalid apply patch: %.200s", err.Error())
	}
	delete(next.Metadata.Annotations, FenceAnnotation)
	changed, removed := compareFields(old, next)
	maps.DeleteFunc(removed, func(p fieldPath, _ bool) bool { return p.item == "." }) // an apply only empties a map or list
	if err := checkConflicts(all, manager, applied, changed, removed); err != nil && !force {
		return nil, err
	}
	all[own].Fields = nil
	disown(all, changed, removed)
	if all[own].Fields = applied; len(changed)+len(removed) > 0 {
		all[own].Time = timestamp()
	}
	next.Metadata.ManagedFields = sortManagers(all)
	return next, nil
}

// mergeConfiguration returns o with the fields of an applied configuration. Items of lists are replaced or added.
func mergeConfiguration(o, config object) object {
	lists := object{}
	for _, name := range mergedLists {
		old, _ := child(o, "metadata")[name].([]any)
		items, _ := child(config, "metadata")[name].([]any)
		list := slices.DeleteFunc(slices.Clone(old), func(item any) bool { return indexOf(items, item) >= 0 })
		lists[name] = mergeInOrder(list, items, old)
	}
	o = mergePatch(o, config)
	if meta := child(o, "metadata"); meta != nil {
		maps.Copy(meta, lists)
	}
	return o
}

// mergeInOrder joins the items that a configuration omits with those that it has. An omitted item stays before the
// configured ones that it preceded in the old list, and before new ones.
func mergeInOrder(omitted, configured, old []any) (list []any) {
	for _, item := range configured {
		for at := indexOf(old, item); len(omitted) > 0 && (at < 0 || indexOf(old, omitted[0]) < at); {
			list, omitted = append(list, omitted[0]), omitted[1:]
		}
		list = append(list, item)
	}
	return append(list, omitted...)
}

// checkConflicts refuses an apply that changes fields of other managers. A manager does not conflict with its own
// updates, so an elector may mix kinds of writes.
func checkConflicts(all []managedFields, manager string, applied, changed, removed fieldSet) error {
	var causes []cause
	var texts []string
	for _, m := range all {
		for p := range m.Fields {
			if m.Manager != manager && (changed[p] || applied[p] && removed[p]) {
				causes = append(causes, cause{Reason: "FieldManagerConflict", Message: fmt.Sprintf("conflict with %q", m.Manager), Field: p.String()})
			}
		}
	}
	if len(causes) == 0 {
		return nil
	}
	slices.SortFunc(causes, func(a, b cause) int { return cmp.Or(cmp.Compare(a.Message, b.Message), cmp.Compare(a.Field, b.Field)) })
	for _, c := range causes {
		texts = append(texts, c.Message+": "+c.Field)
	}
	s := Failure(http.StatusConflict, "the apply patch changes fields of other managers; omit them, or set force=true: "+strings.Join(texts, ", "))
	s.Details = &details{Causes: causes}
	return s
}
