package leaseapi

import (
	"cmp"
	"mime"
	"net/http"
	"strings"
)

const metaVersion = "meta.k8s.io/v1"

// wantedForm returns the kind that the Accept header asks Leases to be converted to, or "" for none.
func wantedForm(r *http.Request) string {
	for choice := range strings.SplitSeq(r.Header.Get("Accept"), ",") {
		kind, parameters, err := mime.ParseMediaType(choice)
		if err == nil && kind == typeJSON && cmp.Or(parameters["v"], "v1") == "v1" {
			return parameters["as"]
		}
	}
	return ""
}

// present returns a Lease in the form that the client asks for.
func present(r *http.Request, l *lease) any {
	switch wantedForm(r) {
	case "Table":
		return table(r, []*lease{l}, listMeta{ResourceVersion: l.Metadata.ResourceVersion})
	case "PartialObjectMetadata":
		return partial(l)
	}
	return l
}

func presentList(r *http.Request, list *leaseList) any {
	switch wantedForm(r) {
	case "Table":
		return table(r, list.Items, list.Metadata)
	case "PartialObjectMetadataList":
		items := make([]object, 0, len(list.Items))
		for _, l := range list.Items {
			items = append(items, partial(l))
		}
		return object{"kind": "PartialObjectMetadataList", "apiVersion": metaVersion, "metadata": list.Metadata, "items": items}
	}
	return list
}

func partial(l *lease) object {
	return object{"kind": "PartialObjectMetadata", "apiVersion": metaVersion, "metadata": l.Metadata}
}

// table is what kubectl prints.
func table(r *http.Request, leases []*lease, meta listMeta) object {
	rows, include := make([]object, 0, len(leases)), r.URL.Query().Get("includeObject")
	for _, l := range leases {
		since := cmp.Or(l.Spec.AcquireTime, micro(l.Metadata.CreationTimestamp))
		row := object{"cells": []any{l.Metadata.Name, l.Spec.holder(), l.Metadata.Annotations[FenceAnnotation], since}, "object": partial(l)}
		switch include {
		case "Object":
			row["object"] = l
		case "None":
			row["object"] = nil
		}
		rows = append(rows, row)
	}
	var columns []object
	for _, c := range [][3]string{{"Name", "string", "name"}, {"Holder", "string", ""}, {"Fence", "string", ""}, {"Since", "date", ""}} {
		columns = append(columns, object{"name": c[0], "type": c[1], "format": c[2], "description": "", "priority": 0})
	}
	return object{"kind": "Table", "apiVersion": metaVersion, "metadata": meta, "columnDefinitions": columns, "rows": rows}
}
