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

// shardKeys are the settings of a shard that a pgbouncer.ini can have: on a line for its shard, or in [pgbouncer] for all shards.
var shardKeys = []string{"monitor_user", "monitor_password", "monitor_dbname", "state_file", "on_promotion", "max_lag_time"}

func isShardKey(key string) bool { return slices.Contains(shardKeys, key) }

const needsShardRule = "has no effect without " + sessionAttrsKey

// shard collects the lines of [databases] that have the same hosts.
type shard struct {
	name     string
	at       string   // the place of its first line
	servers  []string // canonical and sorted
	addrs    []string // the same servers, as they were written
	settings []entry  // the shardKeys of its lines
	// mayNeedPrimary is set if a line has another target than standby.
	mayNeedPrimary bool
}

// hasOnlyReplicas reports whether a shard is for readers, and need not list the primary: it is one address, or a part of a cluster.
// With the role auto, it would be reported to lack its primary.
func (im *importer) hasOnlyReplicas(s *shard) bool {
	_, larger := im.unlistedServer(s)
	return !s.mayNeedPrimary && (len(s.addrs) == 1 || larger != nil)
}

// shardOf returns the shard of a line's hosts, however the line orders and spells them.
func (im *importer) shardOf(line entry, addrs []string) *shard {
	byAddress := map[string]string{}
	for _, addr := range addrs {
		byAddress[canonical(addr)] = addr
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

// shardName makes a name such as pg1_pg2 of sorted, canonical addresses. The name depends on nothing else, so a reload never gives one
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

// setForShard adds a setting of a line to the line's shard, and refuses one that contradicts another line.
func (im *importer) setForShard(s *shard, e entry) {
	e.value = withoutQuotes(e.value)
	i := slices.IndexFunc(s.settings, func(other entry) bool { return other.key == e.key })
	if i < 0 {
		s.settings = append(s.settings, e)
	} else if other := s.settings[i]; other.value != e.value {
		rule := "must be the same as at " + other.at + ", because lines with the same hosts share their shard"
		im.refusals = append(im.refusals, config.Problem{At: e.at, Key: e.key, Rule: rule})
	}
}

// writeShards writes the sections of the shards that the lines of [databases] have asked for.
func (im *importer) writeShards() {
	for _, e := range im.general {
		if isShardKey(e.key) && len(im.shards) == 0 {
			im.note(e, needsShardRule+" on a line of [databases]")
		}
	}
	defaults := im.shardDefaults()
	var firstWithStateFile *shard
	for _, s := range im.shards {
		im.at = s.at
		im.line("\n[shards.%s]", quote(s.name))
		if im.hasOnlyReplicas(s) {
			im.hostsWithRole(quoteAll(s.addrs), config.RoleReplica)
		} else {
			im.line("hosts = [%s]", strings.Join(quoteAll(s.addrs), ", "))
		}
		for _, e := range im.withDefaults(s, defaults) {
			if e.key == "state_file" && e.section == "pgbouncer" {
				if firstWithStateFile != nil {
					rule := fmt.Sprintf("is already used by %s, which has other hosts than this line. If both lines are for one cluster, "+
						"list the same hosts on all lines. Only for another cluster, give this line a state_file of its own", firstWithStateFile.at)
					im.refusals = append(im.refusals, config.Problem{At: s.at, Key: e.key, Rule: rule})
				}
				firstWithStateFile = cmp.Or(firstWithStateFile, s)
			}
			im.at = e.at
			im.setting(im.shardValue(e), reflect.TypeFor[config.Shard]())
		}
	}
}

// shardDefaults returns the shardKeys of [pgbouncer]. An empty value counts as unset, as on a line.
func (im *importer) shardDefaults() (defaults []entry) {
	for _, e := range im.general {
		if isShardKey(e.key) && e.value != "" {
			e = im.noteComment(e)
			e.value = withoutQuotes(e.value)
			defaults = append(defaults, e)
		}
	}
	return defaults
}

// withDefaults returns the shard's own settings, and the defaults for the other keys.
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

// shardValue accepts a value in the form that the advice of the command check shows, and keeps a relative path valid after an import.
func (im *importer) shardValue(e entry) entry {
	passwordFile, isInFile := strings.CutPrefix(e.value, "file:")
	switch e.key {
	case "max_lag_time":
		if limit, err := time.ParseDuration(e.value); err == nil {
			e.value = strconv.FormatFloat(limit.Seconds(), 'f', -1, 64)
		}
	case "state_file":
		if e.value != "" && !strings.HasPrefix(e.value, "env:") {
			e.value = im.besideINI(e.value)
		}
	case "monitor_password":
		if isInFile {
			e.value = "file:" + im.besideINI(passwordFile)
		}
	}
	return e
}

// besideINI resolves a relative path against the file's directory if the settings are saved elsewhere. Otherwise package config does so.
func (im *importer) besideINI(path string) string {
	if !im.isSaved || filepath.IsAbs(path) {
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
