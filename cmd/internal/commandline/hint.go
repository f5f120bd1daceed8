package commandline

import (
	"regexp"
	"strings"

	"github.com/omnirelay/leadership/internal/text/secret"
	"github.com/omnirelay/leadership/internal/text/shellword"
)

// Mask masks the credentials in a message, and leaves each [shellword.Hint] as it is. A job's key such as token=a is no secret, and
// masking it would make the command name another key.
func Mask(message string) string {
	hints := regexp.MustCompile("`" + regexp.QuoteMeta(strings.TrimSpace(shellword.Here("omnirelay"))) + " [^`]*`")
	var masked strings.Builder
	done := 0
	for _, at := range hints.FindAllStringIndex(message, -1) {
		masked.WriteString(secret.Message(message[done:at[0]]) + message[at[0]:at[1]])
		done = at[1]
	}
	return masked.String() + secret.Message(message[done:])
}
