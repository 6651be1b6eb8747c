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

// knownKeysBySection lists, for each section of a pgbouncer.ini, the keys that PgBouncer or Fencepost knows.
var knownKeysBySection = map[string][]string{
	"pgbouncer": slices.Concat(keysOf[config.Fencepost](config.PgBouncerOnlyKeys()...), shardKeys),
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

// rejectIfSecurityTypo reports whether an unknown or misplaced key was probably meant as a TLS or authentication key. If so, it records a
// fatal problem, which stops the start.
func (im *importer) rejectIfSecurityTypo(e entry) bool {
	meant := intendedSecurityKey(e)
	if meant == "" {
		return false
	}
	rule := "the key is unknown here, did you mean " + meant + "? A mistake in a key of TLS or authentication is not skipped"
	im.fatalProblems = append(im.fatalProblems, config.Problem{At: e.at, Key: e.key, Rule: rule})
	return true
}

// addMistake records a mistake for which PgBouncer would reject the file. Fencepost still starts, but "fencepost check" fails.
func (im *importer) addMistake(e entry, what string) {
	im.translation.Notes = append(im.translation.Notes, config.Problem{At: e.at, Key: e.key, Rule: what, Mistake: true})
}

// reportIfUnknownKey reports whether neither PgBouncer nor Fencepost knows the key of e in its section. If so, it records a mistake, or a
// fatal problem if the key looks like target_session_attrs, or like a TLS or authentication key.
func (im *importer) reportIfUnknownKey(e entry) bool {
	if slices.Contains(knownKeysBySection[e.section], e.key) {
		return false
	}
	if im.rejectIfTargetTypo(e) || im.rejectIfSecurityTypo(e) {
		return true
	}
	// Do not suggest the key "hosts": the importer derives it from host and port.
	others := slices.DeleteFunc(slices.Clone(knownKeysBySection[e.section]), func(key string) bool { return key == "hosts" })
	hint := config.DidYouMean(e.key, others)
	if e.key != "hosts" && slices.Contains(keysOf[config.Shard](), e.key) {
		hint = " in a pgbouncer.ini; to set it for a shard, convert the file with fencepost import"
	}
	if e.section != "pgbouncer" && slices.Contains(knownKeysBySection["pgbouncer"], e.key) {
		hint = " here, it belongs to [pgbouncer]"
	}
	if strings.IndexAny(e.key, ";#") == 0 {
		hint = "; " + inlineCommentWarning
	}
	im.writeLine("# without effect: %s", quote(e.key))
	im.addMistake(e, "has no effect; the key is unknown"+hint)
	return true
}

// reportUnknownSections records a mistake for each entry that is in an unknown section or before the first section. If the key looks like
// target_session_attrs, or like a TLS or authentication key, it records a fatal problem instead.
func (im *importer) reportUnknownSections(entries []entry) {
	for _, e := range entries {
		switch {
		case slices.Contains(sections, e.section):
		case im.rejectIfTargetTypo(e), im.rejectIfSecurityTypo(e):
		case e.section == "":
			im.addMistake(e, "has no effect; it is before the first section")
		default:
			im.addMistake(e, "there is no section ["+e.section+"]"+config.DidYouMean(e.section, sections))
		}
	}
}

// errorIfURL returns an error if a URL was written in place of a connection string or of its host. The error shows the equivalent host and
// port.
func errorIfURL(at, written string) error {
	addrs, isURL := config.HostsInURL(written)
	if !isURL {
		return nil
	}
	var hosts, ports []string
	for _, addr := range addrs {
		host, port, _ := net.SplitHostPort(addr) // HostsInURL returns only host:port.
		hosts, ports = append(hosts, host), append(ports, port)
	}
	if len(slices.Compact(slices.Clone(ports))) == 1 {
		ports = ports[:1]
	}
	return fmt.Errorf("%s: a URL is not allowed here: write host=%s port=%s, and the rest as dbname=, user= and password=",
		at, strings.Join(hosts, ","), strings.Join(ports, ","))
}
