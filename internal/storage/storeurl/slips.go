package storeurl

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	// assignment matches a whole line of an env file, which would otherwise pass for a keyword string.
	assignment   = regexp.MustCompile(`^(?:export\s+)?(?:[A-Z][A-Z0-9_]*|[\w.]*(?:url|uri|dsn))\s*=[\s"']*(?:[\w:+-]+://|[\w.]+\s*=)`)
	quoted       = regexp.MustCompile("^[\"'`\\p{Pi}]")
	invisibleEnd = regexp.MustCompile(`^\p{Cf}|\p{Cf}$`)
	// swallowedLogin matches a password that a wrong separator has made a part of something else.
	swallowedLogin    = regexp.MustCompile(`(?i)(?:^|[^\w.])(?:ssl|pg|db_)?(?:password|pwd)\s*=|://\S*:\S*@`)
	swallowedRegistry = regexp.MustCompile(`(leadership_schema|leadership\.clocks)\s*=`)
	portAndMore       = regexp.MustCompile(`^\d+\W`)
	login             = regexp.MustCompile(`:.*@`)
	secondQuery       = regexp.MustCompile(`\?[\w.]+=`)
	returnInPrefix    = regexp.MustCompile(`(?:^|&)prefix=[^&]*\r.*\S`) // for one at the end, see Untrimmed
	queryInPath       = regexp.MustCompile(`&[\w.]+=`)
)

const (
	separators = "write ? before the first parameter and & between the others, or spaces in the form host=HOST dbname=DATABASE"
	// registryMayChange ends the refusal of a slip that earlier releases accepted.
	registryMayChange = "if jobs have already run with this mistake, the corrected URL may name another registry, which starts empty"
)

// trim removes the white space around a URL. The last value of a keyword string may end with an escaped space.
func trim(text string) string {
	if trimmed := strings.TrimSpace(text); !strings.HasSuffix(trimmed, `\`) {
		return trimmed
	}
	return text
}

// checkEnds refuses what env files and web pages leave around a URL or a name. It shows no visible part of the text.
func checkEnds(what, text string) error {
	switch invisible := invisibleEnd.FindString(text); {
	case invisible != "" && strings.HasPrefix(text, invisible):
		return fmt.Errorf("%s starts with the invisible character %+q; remove it", what, invisible)
	case invisible != "":
		return fmt.Errorf("%s ends with the invisible character %+q; remove it; %s", what, invisible, registryMayChange)
	case quoted.MatchString(text):
		return fmt.Errorf("%s is in quotes; remove them, also in a file for docker --env-file, which keeps them", what)
	case assignment.MatchString(text):
		return fmt.Errorf("%s starts with the name of a variable; remove everything up to the first =", what)
	}
	return nil
}

// checkQuery refuses parameters that were not joined or encoded properly. It needs them as they were written.
func checkQuery(path, query string) error {
	if queryInPath.MatchString(path) {
		return errors.New("the store URL has & before its first parameter; " + separators)
	}
	if returnInPrefix.MatchString(query) {
		return errors.New("the prefix in the store URL has a carriage return; remove it, or write %0D to keep a registry that was created with it")
	}
	afterSecret := false
	for parameter := range strings.SplitSeq(query, "&") {
		name, _, hasValue := strings.Cut(parameter, "=")
		if afterSecret && !hasValue && name != "" { // the rest of the password
			return errSyntax
		}
		if afterSecret = isSecret(name); !afterSecret && secondQuery.MatchString(parameter) {
			return errors.New("the store URL has a second ?, which hides the parameter after it; write & instead, or %3F if it " +
				"belongs to a value; " + registryMayChange)
		}
	}
	return nil
}

// checkParts refuses a password in a part that messages show, and a name of the registry that would be ignored.
func (u *URL) checkParts() error {
	places := []string{u.Hosts, u.Path, u.Query.Get("dbname")}
	if host := u.Query.Get("host"); !strings.HasPrefix(host, "/") {
		places = append(places, host)
	}
	shown := append([]string{u.User}, places...)
	if portAndMore.MatchString(u.Password) { // as in HOST:6379,password=p@ss
		shown = append(shown, u.Password)
	}
	for _, name := range slices.Sorted(maps.Keys(u.Query)) {
		if !isSecret(name) && name != "options" {
			shown = append(append(shown, name), u.Query[name]...)
		}
		if m := swallowedRegistry.FindStringSubmatch(strings.Join(u.Query[name], " ")); m != nil {
			return fmt.Errorf("the store URL has %s inside the value of another parameter; %s; %s", m[1], separators, registryMayChange)
		}
	}
	switch {
	case slices.ContainsFunc(shown, swallowedLogin.MatchString), slices.ContainsFunc(places, login.MatchString):
		return errors.New("the store URL has a password inside another part; use the form SCHEME://USER:***@HOST/DATABASE, and " + separators)
	case u.Query.Has("leadership.schema"), u.Query.Has("leadership.registry"): // PostgreSQL accepts any name with a dot
		return fmt.Errorf("leadership.schema and leadership.registry do not choose the registry; use %s; %s", u.registryParameter(), registryMayChange)
	case len(slices.Compact(slices.Clone(u.Query[prefixParameter]))) > 1:
		return errors.New("the store URL has several values for prefix; keep only one; earlier releases used the first")
	}
	return nil
}
