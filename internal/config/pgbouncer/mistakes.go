package pgbouncer

import (
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"

	"fencepost/internal/config"
)

var sections = []string{"pgbouncer", "databases", "users", "peers"}

// keys are those that PgBouncer or Fencepost knows, by section.
var keys = map[string][]string{
	"pgbouncer": slices.Concat(keysOf[config.Fencepost](config.PgBouncerOnly()...), shardKeys),
	"databases": slices.Concat(keysOf[config.Database]("host", "port", "reserve_pool", sessionAttrsKey), shardKeys),
	"users":     keysOf[config.User]("reserve_pool"),
	"peers":     {"host", "port", "pool_size"},
}

func keysOf[Section any](more ...string) (all []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Section]()) {
		if key := f.Tag.Get("key"); key != "" {
			all = append(all, key)
		}
	}
	return append(all, more...)
}

// refuse stops the start if a key that has no effect was meant as one of TLS or authentication, and reports whether it was.
func (im *importer) refuse(e entry) bool {
	meant := securityKeyMeant(e)
	if meant == "" {
		return false
	}
	rule := "the key is unknown here, did you mean " + meant + "? A mistake in a key of TLS or authentication is not skipped"
	im.refusals = append(im.refusals, config.Problem{At: e.at, Key: e.key, Rule: rule})
	return true
}

// mistake notes what PgBouncer would refuse the file for.
func (im *importer) mistake(e entry, what string) {
	im.made.Notes = append(im.made.Notes, config.Problem{At: e.at, Key: e.key, Rule: what, Mistake: true})
}

// unknown notes a key that neither program knows, and reports whether e has one.
func (im *importer) unknown(e entry) bool {
	if slices.Contains(keys[e.section], e.key) {
		return false
	}
	if im.refuse(e) {
		return true
	}
	others := slices.DeleteFunc(slices.Clone(keys[e.section]), func(key string) bool { return key == "hosts" }) // it is made of host and port
	hint := config.DidYouMean(e.key, others)
	if e.key != "hosts" && slices.Contains(keysOf[config.Shard](), e.key) {
		hint = " in a pgbouncer.ini; to set it for a shard, convert the file with fencepost import"
	}
	if e.section != "pgbouncer" && slices.Contains(keys["pgbouncer"], e.key) {
		hint = " here, it belongs to [pgbouncer]"
	}
	if e.key == sessionAttrsKey {
		hint = " here, it belongs to a line of [databases]"
	}
	if strings.IndexAny(e.key, ";#") == 0 {
		hint = "; " + commentRule
	}
	im.line("# without effect: %s", quote(e.key))
	im.mistake(e, "has no effect; the key is unknown"+hint)
	return true
}

// outside notes the entries that stand in none of the sections.
func (im *importer) outside(entries []entry) {
	for _, e := range entries {
		switch {
		case slices.Contains(sections, e.section):
		case im.refuse(e):
		case e.section == "":
			im.mistake(e, "has no effect; it is before the first section")
		default:
			im.mistake(e, "there is no section ["+e.section+"]"+config.DidYouMean(e.section, sections))
		}
	}
}

// urlError is for a URL in the place of a connection string or of its host; nil for anything else.
func urlError(at, written string) error {
	addrs, isURL := config.URLHosts(written)
	if !isURL {
		return nil
	}
	var hosts, ports []string
	for _, addr := range addrs {
		host, port, _ := net.SplitHostPort(addr) // they are made so
		hosts, ports = append(hosts, host), append(ports, port)
	}
	if len(slices.Compact(slices.Clone(ports))) == 1 {
		ports = ports[:1]
	}
	return fmt.Errorf("%s: a URL is not allowed here: write host=%s port=%s, and the rest as dbname=, user= and password=",
		at, strings.Join(hosts, ","), strings.Join(ports, ","))
}
