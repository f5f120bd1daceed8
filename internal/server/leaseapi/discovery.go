package leaseapi

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"

	"github.com/omnirelay/leadership/core"
)

const (
	oneNamespace = "/api/v1/namespaces/{namespace}"
	openAPIPath  = "/openapi/v3/apis/" + apiVersion
	// kubernetesMinor is the Kubernetes release whose behaviour is served.
	kubernetesMinor = "34"
)

var (
	groupVersion = object{"groupVersion": apiVersion, "version": "v1"}
	leaseKind    = object{"group": group, "version": "v1", "kind": "Lease"}
)

// documents are the fixed answers, by path.
var documents = map[string]object{
	"/version": {"major": "1", "minor": kubernetesMinor, "gitVersion": "v1." + kubernetesMinor + ".0+leadership", "gitCommit": "", "gitTreeState": "",
		"buildDate": "", "goVersion": runtime.Version(), "compiler": runtime.Compiler, "platform": runtime.GOOS + "/" + runtime.GOARCH},
	"/api": {"kind": "APIVersions", "versions": []string{"v1"}, "serverAddressByClientCIDRs": []object{}},
	"/api/v1": {"kind": "APIResourceList", "groupVersion": "v1", "resources": []object{
		{"name": "namespaces", "singularName": "namespace", "namespaced": false, "kind": "Namespace", "verbs": []string{"get"}}}},
	"/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": []object{
		{"name": group, "versions": []object{groupVersion}, "preferredVersion": groupVersion}}},
	"/apis/" + group: {"kind": "APIGroup", "apiVersion": "v1", "name": group, "versions": []object{groupVersion}, "preferredVersion": groupVersion},
	"/apis/" + apiVersion: {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": apiVersion, "resources": []object{
		{"name": "leases", "singularName": "lease", "namespaced": true, "kind": "Lease",
			"verbs": []string{"create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"}}}},
	"/openapi/v3": {"paths": object{"apis/" + apiVersion: object{"serverRelativeURL": openAPIPath}}},
	openAPIPath:   openAPI(),
}

// Discover answers a request that does not depend on the registry. It returns neither an answer nor an error for other
// requests. Every namespace with a valid name exists.
func Discover(r *http.Request) (*Response, error) {
	if document, found := documents[strings.TrimSuffix(r.Pattern, "/{$}")]; found {
		return ok(document), nil
	}
	if r.Pattern != oneNamespace {
		return nil, nil
	}
	name := r.PathValue("namespace")
	if len(name) > core.MaxScopeSegment || !dnsLabel().MatchString(name) {
		return nil, namespaceNotFound(name)
	}
	return ok(object{"kind": "Namespace", "apiVersion": "v1", "metadata": object{"name": name}, "status": object{"phase": "Active"}}), nil
}

func namespaceNotFound(name string) *Status {
	s := Failure(http.StatusNotFound, fmt.Sprintf("namespaces %.80q not found; use at most 63 lowercase letters, digits and dashes", name))
	s.Details = &details{Name: name, Kind: "namespaces"}
	return s
}

// openAPI returns what kubectl needs to leave validation to the server, and to compute patches.
func openAPI() object {
	text, number := object{"type": "string"}, object{"type": "integer", "format": "int32"}
	flag, date := object{"type": "boolean"}, object{"type": "string", "format": "date-time"}
	texts := object{"type": "object", "additionalProperties": text}
	having := func(properties object) object { return object{"type": "object", "properties": properties} }
	owner := having(object{"apiVersion": text, "kind": text, "name": text, "uid": text, "controller": flag, "blockOwnerDeletion": flag})
	schema := having(object{
		"apiVersion": text, "kind": text,
		"metadata": having(object{
			"name": text, "generateName": text, "namespace": text, "uid": text, "resourceVersion": text, "creationTimestamp": date,
			"deletionTimestamp": date, "deletionGracePeriodSeconds": number, "labels": texts, "annotations": texts,
			"finalizers":      object{"type": "array", "items": text, "x-kubernetes-patch-strategy": "merge"},
			"ownerReferences": object{"type": "array", "items": owner, "x-kubernetes-patch-strategy": "merge", "x-kubernetes-patch-merge-key": "uid"},
			"managedFields":   object{"type": "array", "items": object{"type": "object"}},
		}),
		"spec": having(object{"holderIdentity": text, "leaseDurationSeconds": number, "acquireTime": date, "renewTime": date, "leaseTransitions": number}),
	})
	schema["x-kubernetes-group-version-kind"] = []object{leaseKind}
	var parameters []object
	for _, name := range []string{"dryRun", "fieldManager", "fieldValidation", "force"} {
		parameters = append(parameters, object{"name": name, "in": "query", "schema": text})
	}
	patch := object{
		"x-kubernetes-action": "patch", "x-kubernetes-group-version-kind": leaseKind, "parameters": parameters,
		"requestBody": object{"content": object{typeJSONPatch: object{}, typeMergePatch: object{}, typeStrategicPatch: object{}, typeApplyPatch: object{}}},
		"responses":   object{"200": object{"description": "OK"}},
	}
	return object{"openapi": "3.0.0", "info": object{"title": "Leases", "version": "v1"}, "paths": object{oneLease: object{"patch": patch}},
		"components": object{"schemas": object{"io.k8s.api.coordination.v1.Lease": schema}}}
}
