package access

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"
)

type object = map[string]json.RawMessage

// decodeClaims names the claim that does not fit, which the decoder's own errors do not.
func decodeClaims[T any](payload []byte) (decoded T, _ error) {
	if json.Unmarshal(payload, &decoded) == nil {
		return decoded, nil
	}
	var all object
	_ = json.Unmarshal(payload, &all)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if json.Unmarshal(fmt.Appendf(nil, "{%q:%s}", clip(name), []byte(all[name])), new(T)) != nil {
			return decoded, fmt.Errorf("the claim %q of the bearer token has the wrong JSON type; correct it at the issuer", clip(name))
		}
	}
	return decoded, errors.New("the payload of the bearer token has the wrong JSON type, or repeats a claim; correct it at the issuer")
}

// groupsOf returns the groups that a claim lists, or why it lists none.
func groupsOf(payload []byte, claim string) ([]string, error) {
	var groups jwt.Audience // a string or a list of them
	switch value := claimAt(payload, claim); {
	case value != nil && json.Unmarshal(value, &groups) == nil:
		return groups, nil
	case value != nil:
		return nil, fmt.Errorf("the claim %q is neither a string nor a list of strings (check groupsClaim)", clip(claim))
	case claimAt(payload, "_claim_names."+claim) != nil, claim == "groups" && claimAt(payload, "hasgroups") != nil:
		return nil, fmt.Errorf("the issuer left the claim %q out of the token (group overage: have it send only the groups that are assigned to this application, "+
			"or use application roles with groupsClaim: roles)", clip(claim))
	}
	return nil, fmt.Errorf("the token has no claim %q (check groupsClaim)", clip(claim))
}

// claimAt returns the value at a path such as realm_access.roles, or nil. Names may contain dots, and the longest one counts.
func claimAt(data []byte, path string) json.RawMessage {
	var all object
	if json.Unmarshal(data, &all) != nil {
		return nil
	}
	if value, ok := all[path]; ok {
		return value
	}
	for end := strings.LastIndexByte(path, '.'); end > 0; end = strings.LastIndexByte(path[:end], '.') {
		if inner, ok := all[path[:end]]; ok {
			return claimAt(inner, path[end+1:])
		}
	}
	return nil
}
