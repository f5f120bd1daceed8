package kubecerts

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/omnirelay/leadership/internal/text/inputfile"
)

const (
	accountDir     = "/var/run/secrets/kubernetes.io/serviceaccount/"
	requestTimeout = 30 * time.Second
	// maxAnswerBytes leaves room for base64 and for an object's metadata.
	maxAnswerBytes = 4 * maxObjectBytes
	fieldManager   = "omnirelay"
)

var (
	errNotFound = errors.New("not found")
	errConflict = errors.New("conflict")
)

// API calls a Kubernetes API server. It makes two kinds of request, for which client-go would double the size of omnirelay.
//
// It writes only with server-side apply. That request names its object even when it creates it, so a Role can allow single names.
type API struct {
	url, token string
	client     *http.Client
}

// InCluster returns the API server of the pod in which the process runs.
func InCluster() (*API, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set; this command runs only in a pod")
	}
	token, err := inputfile.Read(accountDir+"token", inputfile.MaxSize)
	if err != nil {
		return nil, err
	}
	roots, err := inputfile.Roots(accountDir + "ca.crt")
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
	return &API{"https://" + net.JoinHostPort(host, port), string(bytes.TrimSpace(token)), &http.Client{Transport: transport, Timeout: requestTimeout}}, nil
}

// object is a secret, whose entries are bytes, or a config map, whose entries are text.
type object[T []byte | string] struct {
	APIVersion string       `json:"apiVersion"`
	Kind       string       `json:"kind"`
	Metadata   metadata     `json:"metadata"`
	Data       map[string]T `json:"data"`
}

type metadata struct {
	Namespace string            `json:"namespace"`
	Name      string            `json:"name"`
	Labels    map[string]string `json:"labels,omitempty"`
}

func (m metadata) path(resource string) string {
	return "/api/v1/namespaces/" + url.PathEscape(m.Namespace) + "/" + resource + "/" + url.PathEscape(m.Name)
}

// secret returns the entries of a secret, or nil if it does not exist.
func (a *API) secret(ctx context.Context, m metadata) (map[string][]byte, error) {
	answer, err := a.call(ctx, http.MethodGet, m.path("secrets"), nil)
	if errors.Is(err, errNotFound) {
		return nil, nil
	}
	found := object[[]byte]{Data: map[string][]byte{}}
	if err == nil {
		err = json.Unmarshal(answer, &found)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the secret %s: %w", m.Name, err)
	}
	return found.Data, nil
}

// createSecret fails with errConflict instead of changing an entry, because a new field manager owns none.
func (a *API) createSecret(ctx context.Context, m metadata, data map[string][]byte) error {
	_, err := a.call(ctx, http.MethodPatch, m.path("secrets")+"?fieldManager="+fieldManager+"-"+rand.Text(), object[[]byte]{"v1", "Secret", m, data})
	return err
}

// applySecret sets the entries of a secret. It removes those of earlier calls, and keeps those of other writers.
func (a *API) applySecret(ctx context.Context, m metadata, data map[string][]byte) error {
	return a.apply(ctx, m.path("secrets"), object[[]byte]{"v1", "Secret", m, data})
}

// applyConfigMap is like [API.applySecret] for a config map.
func (a *API) applyConfigMap(ctx context.Context, m metadata, data map[string]string) error {
	return a.apply(ctx, m.path("configmaps"), object[string]{"v1", "ConfigMap", m, data})
}

func (a *API) apply(ctx context.Context, path string, body any) error {
	_, err := a.call(ctx, http.MethodPatch, path+"?force=true&fieldManager="+fieldManager, body)
	return err
}

func (a *API) call(ctx context.Context, method, path string, body any) ([]byte, error) {
	var text bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&text).Encode(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, a.url+path, &text)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+a.token)
	request.Header.Set("Accept", "application/json")
	request.Header.Set("Content-Type", "application/apply-patch+yaml")
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	if err != nil || response.StatusCode < http.StatusMultipleChoices {
		return answer, err
	}
	return nil, refusal(response.Status, answer)
}

// refusal goes by the API server's own reason. The 404 of a proxy must not count as a missing secret.
func refusal(httpStatus string, answer []byte) error {
	var status struct{ Reason, Message string }
	if err := json.Unmarshal(answer, &status); err != nil {
		return fmt.Errorf("the API server answered %s", httpStatus)
	}
	switch status.Reason {
	case "NotFound":
		return fmt.Errorf("%w: %.500s", errNotFound, status.Message)
	case "Conflict", "AlreadyExists":
		return fmt.Errorf("%w: %.500s", errConflict, status.Message)
	}
	return fmt.Errorf("the API server answered %s: %.500s", httpStatus, status.Message)
}
