// Package secret masks credentials in free text, such as an exception that quotes a command line. It recognises them by
// the syntax around them, and masks too much rather than too little.
package secret

import (
	"errors"
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

const (
	hidden = "***"

	name = `(?:password|passwd|passphrase|[_;]pwd|_pass|_auth|secret|token|signature|[?&]sig|(?:api|access|account|client|private|secret|server)[_-]?key)`
	// quoted needs no closing quote, because the text may have been cut.
	quoted = `'(?:\\.?|[^'\\])*'?|"(?:\\.?|[^"\\])*"?|\\'.*?(?:[^\\]\\'|$)|\\".*?(?:[^\\]\\"|$)`
	value  = `((?:` + quoted + `|\\.|\S)(?:\\.|\S)*)`
	// nextWord separates the words of a command line, or of a list of arguments.
	nextWord = `(?:['"],\s*|\s+)`
)

// Each pattern has two groups: what announces a secret, and the secret. Most programs never need to compile them.
var patterns = sync.OnceValue(func() (all []*regexp.Regexp) {
	for _, p := range []string{
		`(?i)(` + name + `\s*=>?\s*)` + value,
		`(?i)(` + name + `\\?['"]?:\s*|\bpassword\s+)(` + quoted + `)`, // JSON, a dictionary or SQL
		`(?i)(--(?:db-)?(?:pass|` + name + `)` + nextWord + `)` + value,
		`(?i)(authorization['"]?[:=]\s*['"]?(?:bearer|basic|token)\s+|x-api-key:\s*)(\S+)`,
		`(\b(?:mysql|mariadb)[\w-]*\b.*?[\s'"]-p)` + value,
		`(\b(?:redis|valkey)-cli\b.*?[\s'"]-a` + nextWord + `)` + value,
		`(\b(?:curl|etcdctl)\b.*?[\s'"](?:-u|--user)(?:=|` + nextWord + `)[^\s:]*:)` + value,
	} {
		all = append(all, regexp.MustCompile(`(?s)`+p))
	}
	return all
})

var (
	fencingToken = regexp.MustCompile(`(?i)^token\s*=\s*\d{1,16}\W?$`)
	port         = regexp.MustCompile(`^(?:\d{1,5}|PORT)(?:$|[/?,]|\W+$)`)
	// portAndPath has no password, even if a parameter has an @.
	portAndPath = regexp.MustCompile(`^\d{1,5}/[^@]*(?:$|\?[^@]*=)`)
	// userIsSecret matches the schemes in which a user without a password is usually a password or token.
	userIsSecret = regexp.MustCompile(`(?i)(?:redis|valkey|http)s?(?:\+\w+)?$`)
)

// Message masks the credentials in a message of one of our programs. It keeps the users in URLs, so that suggested commands work.
func Message(text string) string { return maskURLs(maskNamed(text), false, false) }

// Error returns an error with the masked text of err, or nil.
func Error(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(maskURLs(maskNamed(err.Error()), true, false))
}

// Field masks a text that may have up to limit bytes, and keeps it within the limit. A text that fills the limit may have been
// cut in the middle of a password. A text that is too long or not UTF-8 is returned as it is, for the caller to refuse.
func Field(text string, limit int) string {
	if text == "" || len(text) > limit || !utf8.ValidString(text) {
		return text
	}
	text = maskURLs(maskNamed(text), true, len(text) > limit-utf8.UTFMax)
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

func maskNamed(text string) string {
	for _, p := range patterns() {
		text = p.ReplaceAllStringFunc(text, func(match string) string {
			if fencingToken.MatchString(match) {
				return match
			}
			return p.ReplaceAllString(match, "${1}"+hidden)
		})
	}
	return text
}

func maskURLs(text string, users, cut bool) string {
	parts := strings.Split(text, "://")
	for i := len(parts) - 1; i > 0; i-- {
		url, rest := parts[i], ""
		if end := strings.IndexFunc(url, unicode.IsSpace); end >= 0 {
			url, rest = url[:end], url[end:]
		}
		parts[i] = maskLogin(url, users && userIsSecret.MatchString(parts[i-1]), cut && rest == "" && i == len(parts)-1) + rest
	}
	return strings.Join(parts, "://")
}

// maskLogin takes a URL without its scheme. Its password may have characters that should have been encoded.
func maskLogin(url string, secretUser, cut bool) string {
	end := strings.IndexAny(url+"/", ":/?#[")
	user, rest := url[:end], url[end:]
	if at := strings.LastIndex(user, "@"); secretUser && cut && rest == "" && user != "" {
		return hidden
	} else if secretUser && at > 0 {
		user = hidden + user[at:]
	} else if wrong := strings.IndexAny(user, ";,|"); wrong >= 0 && wrong < at { // in place of the colon
		user = user[:wrong+1] + hidden + user[at:]
	}
	password, found := strings.CutPrefix(rest, ":")
	switch at := strings.LastIndex(password, "@"); {
	case !found, strings.Trim(password, `'"`) == "", portAndPath.MatchString(password), at < 0 && !cut && port.MatchString(password):
		return user + rest
	case at < 0, cut && !strings.Contains(password[at:], "/"):
		return user + ":" + hidden
	default:
		return user + ":" + hidden + password[at:]
	}
}
