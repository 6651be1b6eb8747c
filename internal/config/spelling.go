package config

import (
	"fmt"
	"regexp"
	"strings"
)

// People write values as PgBouncer and libpq take them. The rules here show the same value as the settings take it.

// truth reads the words that PostgreSQL and PgBouncer have for a boolean.
func truth(word string) (value, ok bool) {
	switch strings.ToLower(word) {
	case "1", "on", "yes", "true", "t", "y":
		return true, true
	case "0", "off", "no", "false", "f", "n":
		return false, true
	}
	return false, false
}

func boolRule(raw any) string {
	if value, ok := truth(fmt.Sprint(raw)); ok {
		return fmt.Sprintf("must be true or false: write %t, without quotes", value)
	}
	return "must be true or false"
}

var bareNumber = regexp.MustCompile(`^[0-9]{1,9}(\.[0-9]{1,9})?$`)

// unitRule is for a duration that is a number, in quotes or without; "" for anything else. It suggests PgBouncer's unit.
func unitRule(key string, raw any) string {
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

// URLHosts returns the addresses, host:port, in a URL such as postgres://user:password@host/db, for a message that shows them in its
// place. isURL is false for any other text. Where a part of the password could pass for a host, the address is "HOST:5432".
func URLHosts(written string) (addrs []string, isURL bool) {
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

// urlRule is for a URL in the place of hosts; "" for anything else.
func urlRule(raw any) string {
	written, _ := raw.(string)
	addrs, isURL := URLHosts(written)
	if !isURL {
		return ""
	}
	return "must be addresses, not URLs: write hosts = [" + quotedList(addrs) + "]; user, password and dbname are keys of [databases.NAME]"
}
