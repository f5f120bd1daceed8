package leaseapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/core/registry"
)

// Media types of request bodies.
const (
	typeJSON           = "application/json"
	typeYAML           = "application/yaml"
	typeProtobuf       = "application/vnd.kubernetes.protobuf"
	typeJSONPatch      = "application/json-patch+json"
	typeMergePatch     = "application/merge-patch+json"
	typeStrategicPatch = "application/strategic-merge-patch+json"
	typeApplyPatch     = "application/apply-patch+yaml"
)

// mediaType returns the type of a request's body, which is JSON if the request names none.
func mediaType(r *http.Request) string {
	header := r.Header.Get("Content-Type")
	if header == "" {
		return typeJSON
	}
	kind, _, _ := mime.ParseMediaType(header) // a malformed type is refused like an unknown one
	return kind
}

func unsupportedType(r *http.Request, supported ...string) *Status {
	return Failure(http.StatusUnsupportedMediaType, fmt.Sprintf("unsupported Content-Type %.60q; use one of %q", r.Header.Get("Content-Type"), supported))
}

// decodeBody decodes a body that holds one object. fromProtobuf reads the protobuf encoding of its kind.
func decodeBody(r *http.Request, body []byte, fromProtobuf func([]byte) (object, error)) (o object, err error) {
	switch mediaType(r) {
	case typeJSON:
		o, err = fromJSON(body)
	case typeYAML:
		o, err = fromYAML(body)
	case typeProtobuf:
		o, err = fromProtobuf(body)
	default:
		return nil, unsupportedType(r, typeJSON, typeYAML, typeProtobuf)
	}
	if err != nil {
		return nil, badRequest("invalid request body: %.200s", err.Error())
	}
	return o, nil
}

func fromJSON(data []byte) (o object, err error) {
	if err = json.Unmarshal(data, &o); err == nil && o == nil {
		err = errors.New("want an object, not null")
	}
	return o, err
}

// fromYAML also reads JSON, in which kubectl and client-go send their apply patches.
func fromYAML(data []byte) (object, error) {
	var root yaml.Node
	if err := yaml.Unmarshal(data, &root); err != nil {
		return nil, err
	}
	if budget := 4 * registry.MaxLeaseObject; !prepareYAML(&root, &budget) {
		return nil, errors.New("the document is too large when its aliases are expanded")
	}
	var o object
	if err := root.Decode(&o); err != nil {
		return nil, err
	}
	data, err := json.Marshal(o)
	if err != nil {
		return nil, err
	}
	return fromJSON(data)
}

// prepareYAML makes timestamps decode as the strings that they are in JSON. It returns false if the expanded node
// exceeds the budget of bytes.
func prepareYAML(n *yaml.Node, budget *int) bool {
	if *budget -= len(n.Value) + 8; *budget < 0 {
		return false
	}
	if n.Tag == "!!timestamp" {
		n.Tag = "!!str"
	}
	for _, c := range n.Content {
		if !prepareYAML(c, budget) {
			return false
		}
	}
	return n.Alias == nil || prepareYAML(n.Alias, budget)
}
