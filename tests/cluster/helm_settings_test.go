//go:build setup

package cluster_test

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/adapters/config"
)

// chartSettings has one value of settings in each line, valid or not.
const chartSettings = `{}
leaseDurtion: 3s
leaseDuration: 3
leaseDuration: 50ms
leaseDuration: "00:00:03"
leaseDuration: 30s
leaseDuration: 1d
leaseDuration: 1s500000us
leaseDuration: -1s
audit: {maxAge: 90d}
backup: {directory: /b, interval: 1d}
backup: {directory: /b, interval: 0.5w3d12h}
backup: {directory: /b, interval: 1w1s}
backup: {directory: /b, interval: 1mo}
{leaseDuration: 30s, maxElectionWindow: 1m}
{rebalanceInterval: "off", snapshotEntries: 10000000, audit: {maxSize: 1GiB}, scopes: [a, {id: b, labels: {c: ""}}]}
limits: {sessionsPerMember: 10000}
limits: {burst: 1.5}
audit: {maxSize: 1GB}
audit: {maxSize: 1023KiB}
audit: {maxSize: 2TiB}
audit: {maxSize: 1048576}
log: {level: loud}
log: debug
labels: {"a b": c}
registry: {store: mysql}
control: {open: metrics}
access: {anonymousRead: maybe}
access: {bearer: {issuer: a}}
access: {bearer: {jwks: keys.json, ca: ca.pem}}
access: {bearer: {jwks: "https://a/keys", ca: ca.pem}}
access: {issuers: [{name: kubernetes, ca: a}]}
access: {issuers: [{name: A, ca: a}]}
access: {issuers: [{name: a, ca: a, issuer: b}]}
access: {issuers: [{name: a, issuer: b}]}
access: {issuers: [{name: a, issuer: "https://b/.well-known/openid-configuration"}]}
access: {issuers: [{name: a, issuer: "https://b/.well-known/openid-configuration", jwks: c}]}
access: {issuers: [{name: a, issuer: "https://b/c/", jwksCa: d}, {name: b, trustDomain: c.d, jwks: e}]}
access: {issuers: [{name: a, issuer: b, jwks: "http://c"}]}
access: {issuers: [{name: a, trustDomain: "spiffe://b", jwks: c}]}
access: {issuers: [{name: a, jwks: c}]}
access: {issuers: [{name: a, issuerFromToken: true, jwks: "https://b/c", jwksTokenFile: d}]}
access: {issuers: [{name: a, issuerFromToken: true, jwks: "https://b/c", jwksTokenFile: d, issuer: e}]}
access: {issuers: [{name: a, issuerFromToken: true, jwks: "https://b/c"}]}
access: {issuers: [{name: a, issuerFromToken: true, jwks: b, jwksTokenFile: d}]}
access: {issuers: [{name: a, issuerFromToken: true, jwksTokenFile: d}]}
access: {issuers: [{name: a, issuerFromToken: true, ca: b}]}`

// chartGrants has one entry of access.grants in each line.
const chartGrants = `from: kubernetes, match: "sub:repo:acme/*:ref:*", roles: [mesh.member], member: "ci.*"
from: kubernetes, match: "sub:repo:acme*", roles: [mesh.read]
from: kubernetes, match: "sub:a:*", roles: [mesh.member], member: a
from: kubernetes, match: "sub:a", roles: [mesh.member], member: "a.*"
from: kubernetes, match: "sub:a", roles: [mesh.member], member: a/b
from: kubernetes, match: "sub:a", roles: [mesh.member]
from: kubernetes, match: "sub:a", roles: [admin]
from: kubernetes, match: "sub:a", scopes: [a]
from: kubernetes, match: "sub:a"
from: kubernetes, match: "sub:a:*", roles: [mesh.member], member: "shop.*"
from: kubernetes, match: "sub:system:serviceaccount:shop:*", roles: [mesh.member], member: "shop.*"
from: kubernetes, match: "group:*", roles: [mesh.read]
from: kubernetes, match: "group:a", roles: [mesh.read]
from: kubernetes, match: "group:a", roles: [mesh.member], member: a
from: kubernetes, match: "dns:a", roles: [mesh.read]
from: nobody, match: "sub:a", roles: [mesh.read]
from: mesh, match: "dns:a.b", roles: [mesh.read]
from: mesh, match: "dns:*.b", roles: [mesh.read]
from: mesh, match: "spiffe://a/ns/*/sa/b", roles: [mesh.read]
match: "sub:a", roles: [mesh.read]
match: "subject:O = a, CN = b", roles: [mesh.read]
match: "subject:CN=a*", roles: [mesh.member], member: a
match: "spiffe://other/member/a", roles: [mesh.read]
match: "spiffe://production/client/*", roles: [mesh.member], member: a
match: "spiffe://production/member/a*", scopes: [a]
match: "spiffe://production/member/a", scopes: [a], member: a
roles: [mesh.read]`

// chartScopes has the scopes of one workload in each line.
const chartScopes = `"*", "a/*", "shard/*", "shard/a/*", "7", {kind: shard, namespace: a}, {id: global-control, assigns: ["*"]}
"billing*"
"a/*/b"
"a b"
""
shard/a
{}
{id: "*", kind: a}
{kinds: a}
{kind: a/b}
{id: a, assigns: ["b*"]}`

func TestTheChartAndTheNodeRefuseTheSameSettings(t *testing.T) {
	t.Parallel()
	compare := func(settings, scopes string) {
		values := fmt.Sprintf("image: a\nreplicas: 1\nserviceAccountTokens: {issuer: a}\n"+
			"workloads: [{namespace: shop, serviceAccount: billing, scopes: [%s]}]\nsettings:\n  %s\n", scopes, settings)
		rendered, byChart := renderSettings(t, values)
		if byChart != nil {
			var err error
			if rendered, err = renderSettings(t, values+"checkSettings: false"); err != nil || !strings.Contains(byChart.Error(), "execution error") {
				t.Fatalf("%s, %s: a template is broken: %v, %v", settings, scopes, byChart, err)
			}
		}
		if _, byNode := config.Load(rendered, nil); (byChart == nil) != (byNode == nil) {
			t.Errorf("%s, %s:\nthe chart says %v\nthe node says %v", settings, scopes, byChart, byNode)
		}
	}
	for settings := range strings.SplitSeq(chartSettings, "\n") {
		compare(settings, "a")
	}
	for grant := range strings.SplitSeq(chartGrants, "\n") {
		compare("access: {issuers: [{name: mesh, ca: a}], grants: [{"+grant+"}]}", "a")
	}
	for scopes := range strings.SplitSeq(chartScopes, "\n") {
		compare("{}", scopes)
	}
}

// A setting that Helm reads differently from a node either keeps its meaning, or is refused until it has quotes. Q marks their places.
func TestSettingsMeanWhatTheyMeanInANodesFile(t *testing.T) {
	t.Parallel()
	for settings, needsQuotes := range map[string]bool{
		"audit: {maxAge: QoffQ}":                            false,
		"rebalanceInterval: QoffQ":                          false,
		"audit: {maxSize: Q1073741824Q}":                    false,
		"labels: {since: Q2027-01-08Q}":                     false,
		"leaseDuration: Q00:00:03Q":                         false,
		`shards: [{namespace: a, from: Q00Q, to: "07"}]`:    true,
		"shards: [{namespace: a, ids: [Q010Q, Q1e3Q]}]":     true,
		"scopes: [Q1.10Q]":                                  true,
		"scopes: [{id: a, zones: {order: [QnoQ]}}]":         true,
		"labels: {gpu: QyesQ}":                              true,
		"labels: {QonQ: a}":                                 true,
		"access: {bearer: {jwks: /keys, audience: Q0x12Q}}": true,
	} {
		bare, quoted := strings.ReplaceAll(settings, "Q", ""), strings.ReplaceAll(settings, "Q", `"`)
		got, err := loadRendered(t, "settings: {"+bare+"}")
		want, quotedErr := loadRendered(t, "settings: {"+quoted+"}")
		switch {
		case quotedErr != nil:
			t.Errorf("%s: %v", quoted, quotedErr)
		case needsQuotes && (err == nil || !strings.Contains(err.Error(), "in quotes")):
			t.Errorf("%s: got %v, want a request for quotes", bare, err)
		case !needsQuotes && (err != nil || !reflect.DeepEqual(settingsOf(got), settingsOf(want))):
			t.Errorf("%s: got %+v, %v; want %+v", bare, got, err, want)
		}
	}
}

// settingsOf leaves out what a configuration knows about its file.
func settingsOf(c *config.Config) (settings []any) {
	for field, value := range reflect.ValueOf(*c).Fields() {
		if field.IsExported() {
			settings = append(settings, value.Interface())
		}
	}
	return settings
}

// loadRendered returns the configuration that the first node reads.
func loadRendered(t *testing.T, values string) (*config.Config, error) {
	path, err := renderSettings(t, "image: a\nreplicas: 1\n"+values)
	if err != nil {
		return nil, err
	}
	return config.Load(path, nil)
}

// renderSettings returns a file with the first node's configuration.
func renderSettings(t *testing.T, values string) (path string, _ error) {
	helm := exec.Command("helm", "template", "leaderd", "../../deploy/helm", "--values", "-", "--show-only", "templates/config.yaml")
	var problem strings.Builder
	helm.Stdin, helm.Stderr = strings.NewReader(values), &problem
	out, err := helm.Output()
	var configMap struct{ Data map[string]string }
	if err := cmp.Or(err, yaml.Unmarshal(out, &configMap)); err != nil {
		return "", fmt.Errorf("%w: %s", err, &problem)
	}
	path = filepath.Join(t.TempDir(), "node.yaml")
	return path, os.WriteFile(path, []byte(configMap.Data["leaderd-0.yaml"]), 0o600)
}
