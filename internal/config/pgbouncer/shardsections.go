package pgbouncer

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/config"
)

// This file makes a section [shards.NAME] for each list of hosts whose lines follow the primary.

// shardKeys are the settings of a shard that a pgbouncer.ini can have. On a line of [databases] they apply to that line's shard. In
// [pgbouncer] they are defaults for the shards (see withDefaults).
var shardKeys = []string{"monitor_user", "monitor_password", "monitor_dbname", "state_file", "on_promotion", "max_lag_time"}

func isShardKey(key string) bool { return slices.Contains(shardKeys, key) }

const needsShardRule = "has no effect without " + sessionAttrsKey

// shard collects the lines of [databases] that have the same hosts.
type shard struct {
	name     string
	at       string   // the position (file:line) of the shard's first line
	servers  []string // canonical and sorted
	addrs    []string // the same servers, as they were written
	settings []entry  // the shardKeys of its lines
	// mayNeedPrimary is set if any of the shard's lines has a target other than standby.
	mayNeedPrimary bool
}

// hasOnlyReplicas reports whether a shard's hosts should get the role "replica". Two things must hold. All its lines in [databases] target
// standbys. And it has a single address, or lists only some of its cluster's servers. Such a shard need not list the primary, and with the
// role "auto" it would be reported to lack one.
func (im *importer) hasOnlyReplicas(s *shard) bool {
	_, larger := im.findMissingClusterServer(s)
	return !s.mayNeedPrimary && (len(s.addrs) == 1 || larger != nil)
}

// findOrAddShard returns the shard for a line's hosts, and adds it if it is new. The order and the spelling of the addresses do not matter.
func (im *importer) findOrAddShard(line entry, addrs []string) *shard {
	byAddress := map[string]string{}
	for _, addr := range addrs {
		byAddress[canonicalAddr(addr)] = addr
	}
	servers := canonicalServers(addrs)

	name := shardName(servers)
	if i := slices.IndexFunc(im.shards, func(s *shard) bool { return s.name == name }); i >= 0 {
		return im.shards[i]
	}
	made := &shard{name: name, at: line.at, servers: servers}
	for _, server := range servers {
		made.addrs = append(made.addrs, byAddress[server])
	}
	im.shards = append(im.shards, made)
	return made
}

var (
	plainHost      = regexp.MustCompile(`^[a-z0-9.-]+$`)
	notInShardName = regexp.MustCompile(`[^A-Za-z0-9.-]+`)
)

// shardName builds a name such as pg1_pg2 from sorted, canonical addresses. The name depends on nothing else, so a reload never gives one
// cluster's shard, with its system identifier and timeline, to a line with other hosts.
func shardName(servers []string) string {
	const maxLength, prefixLength = 63, 40
	var hosts []string
	isPlain := true
	for _, server := range servers {
		host := strings.TrimSuffix(server, ":5432")
		isPlain = isPlain && plainHost.MatchString(host)
		hosts = append(hosts, strings.Trim(notInShardName.ReplaceAllString(host, "-"), "-"))
	}
	name := strings.Join(hosts, "_")
	if isPlain && len(name) <= maxLength {
		return name
	}
	// Characters were replaced or must be cut off, so only the checksum keeps two lists apart.
	sum := sha256.Sum256([]byte(strings.Join(servers, ",")))
	return fmt.Sprintf("%s_%x", name[:min(len(name), prefixLength)], sum[:4])
}

// setForShard adds a setting from a line of [databases] to the line's shard. It records a fatal problem if another line of that shard has a
// different value.
func (im *importer) setForShard(s *shard, e entry) {
	e.value = withoutQuotes(e.value)
	i := slices.IndexFunc(s.settings, func(other entry) bool { return other.key == e.key })
	if i < 0 {
		s.settings = append(s.settings, e)
	} else if other := s.settings[i]; other.value != e.value {
		rule := "must be the same as at " + other.at + ", because lines with the same hosts share their shard"
		im.fatalProblems = append(im.fatalProblems, config.Problem{At: e.at, Key: e.key, Rule: rule})
	}
}

// writeShards writes the sections of the shards that the lines of [databases] have asked for.
func (im *importer) writeShards() {
	for _, e := range im.pgbouncerEntries {
		if isShardKey(e.key) && len(im.shards) == 0 {
			im.addWarning(e, needsShardRule+" on a line of [databases]")
		}
	}
	defaults := im.shardDefaults()
	var firstWithStateFile *shard
	for _, s := range im.shards {
		im.sourceLine = s.at
		im.writeLine("\n[shards.%s]", quote(s.name))
		if im.hasOnlyReplicas(s) {
			im.writeHostsWithRole(quoteAll(s.addrs), config.RoleReplica)
		} else {
			im.writeLine("hosts = [%s]", strings.Join(quoteAll(s.addrs), ", "))
		}
		for _, e := range im.withDefaults(s, defaults) {
			if e.key == "state_file" && e.section == "pgbouncer" {
				if firstWithStateFile != nil {
					rule := fmt.Sprintf("is already used by %s, which has other hosts than this line. If both lines are for one cluster, "+
						"list the same hosts on all lines. Only for another cluster, give this line a state_file of its own", firstWithStateFile.at)
					im.fatalProblems = append(im.fatalProblems, config.Problem{At: s.at, Key: e.key, Rule: rule})
				}
				firstWithStateFile = cmp.Or(firstWithStateFile, s)
			}
			im.sourceLine = e.at
			im.setting(im.normalizeShardSetting(e), reflect.TypeFor[config.Shard]())
		}
	}
}

// shardDefaults returns the entries of [pgbouncer] whose keys are shardKeys. An empty value counts as unset, as on a line of [databases].
func (im *importer) shardDefaults() (defaults []entry) {
	for _, e := range im.pgbouncerEntries {
		if isShardKey(e.key) && e.value != "" {
			e = im.handleInlineComment(e)
			e.value = withoutQuotes(e.value)
			defaults = append(defaults, e)
		}
	}
	return defaults
}

// withDefaults returns the shard's own settings, and the defaults for the other keys. A shard with its own monitor_user does not get the
// default monitor_password, and a shard with only replicas does not get the default state_file.
func (im *importer) withDefaults(s *shard, defaults []entry) []entry {
	settings := slices.Clone(s.settings)
	for _, e := range defaults {
		isOfAnotherUser := e.key == "monitor_password" && hasKey(s.settings, "monitor_user")
		isNeedless := e.key == "state_file" && im.hasOnlyReplicas(s)
		if !hasKey(s.settings, e.key) && !isOfAnotherUser && !isNeedless {
			settings = append(settings, e)
		}
	}
	return settings
}

// normalizeShardSetting converts a max_lag_time such as "30s", the form that the advice of "fencepost check" shows, to seconds. It also
// resolves the relative paths in state_file and monitor_password, so that they stay valid after an import.
func (im *importer) normalizeShardSetting(e entry) entry {
	passwordFile, isInFile := strings.CutPrefix(e.value, "file:")
	switch e.key {
	case "max_lag_time":
		if limit, err := time.ParseDuration(e.value); err == nil {
			e.value = strconv.FormatFloat(limit.Seconds(), 'f', -1, 64)
		}
	case "state_file":
		if e.value != "" && !strings.HasPrefix(e.value, "env:") {
			e.value = im.resolveRelativeToINI(e.value)
		}
	case "monitor_password":
		if isInFile {
			e.value = "file:" + im.resolveRelativeToINI(passwordFile)
		}
	}
	return e
}

// resolveRelativeToINI resolves a relative path against the ini file's directory, if the translated settings may be saved elsewhere.
// Otherwise it returns the path unchanged, and package config resolves it.
func (im *importer) resolveRelativeToINI(path string) string {
	if !im.needsAbsolutePaths || filepath.IsAbs(path) {
		return path
	}
	return absolute(filepath.Join(im.dir, path))
}

// withoutQuotes removes the quotes around a value. PgBouncer would keep them, but the manual and the advice show these values as TOML.
func withoutQuotes(value string) string {
	for _, mark := range []string{`"`, "'"} {
		if len(value) > 1 && strings.HasPrefix(value, mark) && strings.HasSuffix(value, mark) {
			return value[1 : len(value)-1]
		}
	}
	return value
}

func quoteAll(texts []string) (quoted []string) {
	for _, text := range texts {
		quoted = append(quoted, quote(text))
	}
	return quoted
}
