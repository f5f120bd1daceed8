//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestOpenAPI compares the routes, parameters, JSON fields and enum values that docs/openapi.json describes.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	wantKept(t, "parts of the HTTP API", openAPIOf(t, released).items(), openAPIOf(t, today).items())
}

type openAPI struct {
	Paths      map[string]map[string]*apiNode
	Components map[string]map[string]*apiNode
}

// An apiNode is an operation, parameter, body or schema. It has the fields of all of them.
type apiNode struct {
	Ref string `json:"$ref"`

	Parameters  []*apiNode
	RequestBody *apiNode
	Responses   map[string]*apiNode

	In, Name string
	Content  map[string]*apiNode
	Schema   *apiNode

	Type                any
	Enum                []any
	Properties          map[string]*apiNode
	Items               *apiNode
	AllOf, AnyOf, OneOf []*apiNode
}

func openAPIOf(t *testing.T, s *source) (api openAPI) {
	t.Helper()
	must(t, json.Unmarshal(readFile(t, s.dir, "docs/openapi.json"), &api))
	return api
}

// routes returns the operations, keyed like "GET /control/leaders".
func (api openAPI) routes() map[string]*apiNode {
	all := map[string]*apiNode{}
	for path, methods := range api.Paths {
		for method, operation := range methods {
			all[strings.ToUpper(method)+" "+path] = operation
		}
	}
	return all
}

// items returns one line for each thing that a client can depend on.
func (api openAPI) items() (all []string) {
	for route, operation := range api.routes() {
		all = append(all, route)
		for _, parameter := range operation.Parameters {
			all = append(all, api.describe(route, parameter, nil)...)
		}
		all = append(all, api.describe(route+" request", operation.RequestBody, nil)...)
		for status, response := range operation.Responses {
			all = append(all, api.describe(route+" "+status, response, nil)...)
		}
	}
	slices.Sort(all)
	return all
}

// describe returns the items of a node and of the nodes in it. References in followed are not followed again.
func (api openAPI) describe(at string, n *apiNode, followed []string) (items []string) {
	if n == nil || slices.Contains(followed, n.Ref) {
		return nil
	}
	if n.Ref != "" {
		kind, name, _ := strings.Cut(strings.TrimPrefix(n.Ref, "#/components/"), "/")
		return api.describe(at, api.Components[kind][name], append(slices.Clone(followed), n.Ref))
	}
	if n.In != "" {
		at += " " + n.In + " " + n.Name
	}
	if n.Type != nil {
		items = append(items, fmt.Sprintf("%s: %v", at, n.Type))
	}
	for _, value := range n.Enum {
		items = append(items, fmt.Sprintf("%s = %v", at, value))
	}
	for mediaType, body := range n.Content {
		items = append(items, api.describe(at+" "+mediaType+" $", body, followed)...)
	}
	for name, property := range n.Properties {
		items = append(items, api.describe(at+"."+name, property, followed)...)
	}
	for _, part := range slices.Concat(n.AllOf, n.AnyOf, n.OneOf, []*apiNode{n.Schema}) {
		items = append(items, api.describe(at, part, followed)...)
	}
	return append(items, api.describe(at+"[]", n.Items, followed)...)
}

func TestOpenAPICheckFindsBreaks(t *testing.T) {
	version := func(parameter, fields string) []string {
		return openAPIOf(t, sourceOf(t, map[string]string{"docs/openapi.json": `{
			"paths": {"/a": {"get": {
				"parameters": [{"in": "query", "name": "` + parameter + `", "schema": {"type": "string"}}],
				"responses": {"200": {"content": {"json": {"schema": {"items": {"$ref": "#/components/schemas/T"}}}}}}}}},
			"components": {"schemas": {"T": {"properties": {"self": {"$ref": "#/components/schemas/T"}, ` + fields + `}}}}}`})).items()
	}
	before := version("scope", `"fence": {"type": "integer"}, "kind": {"enum": ["A", "B"]}`)
	now := version("name", `"fence": {"type": "string"}, "kind": {"enum": ["A", "C"]}`)
	wantLines(t, missing(before, now), "GET /a 200 json $[].fence: integer", "GET /a 200 json $[].kind = B", "GET /a query scope: string")
}
