package config

import (
	"fmt"
	"regexp"
	"strings"
)

// People often write values in the syntax of PgBouncer or libpq. The hints in this file show the same value in the syntax of Fencepost's
// settings.

// parseBoolWord parses the words that PostgreSQL and PgBouncer accept for a boolean.
func parseBoolWord(word string) (value, ok bool) {
	switch strings.ToLower(word) {
	case "1", "on", "yes", "true", "t", "y":
		return true, true
	case "0", "off", "no", "false", "f", "n":
		return false, true
	}
	return false, false
}

func boolHint(raw any) string {
	if value, ok := parseBoolWord(fmt.Sprint(raw)); ok {
		return fmt.Sprintf("must be true or false: write %t, without quotes", value)
	}
	return "must be true or false"
}

var bareNumber = regexp.MustCompile(`^[0-9]{1,9}(\.[0-9]{1,9})?$`)

// missingUnitHint returns the message for a duration that was written as a bare number, with or without quotes. The message suggests the
// unit that PgBouncer uses for the key. For any other value the result is "".
func missingUnitHint(key string, raw any) string {
	number := fmt.Sprint(raw)
	if !bareNumber.MatchString(number) {
		return ""
	}
	unit := "s"
	if key == "tcp_user_timeout" {
		unit = "ms"
	}
	return fmt.Sprintf(`must be a string with a unit, such as %q: a number does not say whether it means seconds`, number+unit)
}

// HostsInURL returns the "host:port" addresses in a URL such as postgres://user:password@host/db, so that a message can show them instead
// of the URL. isURL is false for any other text. If a host is malformed, or a part of the password could be mistaken for a host, the only
// address is the placeholder "HOST:5432".
func HostsInURL(written string) (addrs []string, isURL bool) {
	_, rest, isURL := strings.Cut(written, "://")
	if !isURL || strings.HasPrefix(written, "/") {
		return nil, false
	}
	some := []string{"HOST:5432"}
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		if strings.Contains(rest[end:], "@") {
			return some, true
		}
		rest = rest[:end]
	}
	for host := range strings.SplitSeq(rest[strings.LastIndexByte(rest, '@')+1:], ",") {
		addr, ok := parseAddr(host)
		if !ok {
			return some, true
		}
		addrs = append(addrs, addr)
	}
	return addrs, true
}

// urlAsHostsHint returns the message for a URL that was written as the value of hosts, or "" if the value is not a URL.
func urlAsHostsHint(raw any) string {
	written, _ := raw.(string)
	addrs, isURL := HostsInURL(written)
	if !isURL {
		return ""
	}
	return "must be addresses, not URLs: write hosts = [" + quotedList(addrs) + "]; user, password and dbname are keys of [databases.NAME]"
}
