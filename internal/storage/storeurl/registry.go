package storeurl

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"unicode"
)

const (
	// Variable has the URL if no flag does. Unlike an argument, it is hidden from other users.
	Variable = "OMNIRELAY_STORE"
	// RegistryVariable names the registry if no option or flag does.
	RegistryVariable = "LEADERSHIP_REGISTRY"
	// SchemaParameter names the registry in a PostgreSQL URL.
	SchemaParameter = "leadership_schema"

	prefixParameter = "prefix"
	maxRegistryName = 256 // bytes
)

// ErrEmptyFlag keeps an empty shell variable from selecting the default registry.
var ErrEmptyFlag = errors.New("--registry is empty; give a schema or key prefix, or leave the flag out")

// RegistryName returns the name in an option, or else that in [RegistryVariable], without white space around it.
func RegistryName(option string) string {
	return cmp.Or(strings.TrimSpace(option), strings.TrimSpace(os.Getenv(RegistryVariable)))
}

// WithRegistry returns a URL that selects the schema or prefix that [RegistryName] returns, if there is one. It refuses a
// URL that names another.
func WithRegistry(text, option string) (string, error) {
	name := RegistryName(option)
	if name == "" {
		return text, nil
	}
	u, err := Parse(text)
	if err != nil {
		return "", err
	}
	if err := checkEnds("the name in the registry option or "+RegistryVariable, name); err != nil {
		return "", err
	}
	if len(name) > maxRegistryName || strings.ContainsFunc(name, unicode.IsControl) || strings.ContainsAny(name, "=@") {
		return "", fmt.Errorf("invalid name in the registry option or %s; use a schema or key prefix such as shop, of at most %d bytes, "+
			"without =, @ or control characters", RegistryVariable, maxRegistryName)
	}
	parameter := u.registryParameter()
	if own := u.Query.Get(parameter); own == name || strings.HasPrefix(u.Scheme, "etcd") && (own == name+"/" || own+"/" == name) {
		return text, nil
	} else if u.Query.Has(parameter) {
		return "", fmt.Errorf("the registry option or %s names %.60q, but the store URL has %s=%.60q; remove one of them", RegistryVariable, name, parameter, own)
	}
	text, separator := trim(text), "?"
	if keyword.MatchString(text) { // in front, because an empty last value would swallow it
		return Keywords(map[string]string{parameter: name}) + " " + text, nil
	}
	if at := syntax.FindStringSubmatchIndex(text); at[12] >= 0 {
		separator = "&"
	}
	return text + separator + parameter + "=" + url.QueryEscape(name), nil
}

// Untrimmed returns a URL and its prefix as releases up to 0.5 read them, if white space at its end made that another prefix.
func Untrimmed(text string) (encoded, prefix string) {
	trimmed := strings.TrimRightFunc(text, unicode.IsSpace)
	before, beforeErr := split(text)
	now, err := Parse(trimmed)
	if beforeErr != nil || err != nil || now.Scheme == "postgres" || before.Scheme != now.Scheme ||
		before.Query.Get(prefixParameter) == now.Query.Get(prefixParameter) {
		return "", ""
	}
	return trimmed + url.QueryEscape(text[len(trimmed):]), before.Query.Get(prefixParameter)
}

func (u *URL) registryParameter() string {
	if u.Scheme == "postgres" {
		return SchemaParameter
	}
	return prefixParameter
}
