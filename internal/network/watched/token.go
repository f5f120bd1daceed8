package watched

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// maxTokenFile is the limit for a file with a bearer token, in bytes.
const maxTokenFile = 64 << 10

// OpenToken watches a file that contains a bearer token, such as one that Kubernetes projects into a pod.
func OpenToken(path string, logger *slog.Logger) (*Files[string], error) {
	return Open("the bearer credentials", logger, func() (string, error) { return readToken(path) }, path)
}

// readToken quotes only a character that cannot be part of a token.
func readToken(path string) (string, error) {
	text, err := inputfile.Read(path, maxTokenFile)
	if err != nil {
		return "", fmt.Errorf("token file: %w", err)
	}
	token := strings.TrimSpace(string(text))
	if token == "" {
		return "", fmt.Errorf("token file: %s is empty; it must contain only the token", path)
	}
	if at := strings.IndexFunc(token, func(r rune) bool { return r < '!' || r > '~' || r == '"' || r == '\'' }); at >= 0 {
		return "", fmt.Errorf("token file: %s contains %+.1q; it must contain only the token", path, token[at:])
	}
	return token, nil
}
