package pgbouncer

import (
	"cmp"
	"slices"
	"strings"

	"fencepost/internal/config"
)

// This file decides whether a line of [databases] follows the primary, and which servers its clients then get (decision 0126).

// sessionAttrsKey is libpq's key for choosing among several hosts. PgBouncer does not have it.
const sessionAttrsKey = "target_session_attrs"

// targetByValue maps the values of target and target_session_attrs to targets. libpq's "read-only" is missing because no target matches it:
// it accepts a read-only primary, but not a writable primary.
var targetByValue = map[string]config.Target{
	"read-write":     config.TargetReadWrite,
	"primary":        config.TargetReadWrite,
	"standby":        config.TargetStandby,
	"prefer-standby": config.TargetPreferStandby,
	"any":            config.TargetAny,
}

// followsPrimary reports whether a line of [databases] follows the primary, which means that its hosts become a monitored shard.
func followsPrimary(pairs []entry) bool {
	return hasKey(pairs, sessionAttrsKey) || hasKey(pairs, "target")
}

// writeShardAndTarget writes the settings shard and target for a line that follows the primary. It returns the line's key=value pairs that
// the caller must still write.
func (im *importer) writeShardAndTarget(shard *shard, pairs []entry) (rest []entry) {
	target := im.parseTarget(pairs)
	shard.mayNeedPrimary = shard.mayNeedPrimary || target != config.TargetStandby
	im.writeLine("shard = %s", quote(shard.name))
	im.writeLine("target = %s", quote(string(target)))
	for _, p := range pairs {
		switch {
		case isTargetKey(p.key):
		case isShardKey(p.key):
			im.setForShard(shard, p)
		case p.key == "load_balance_hosts":
			im.addWarning(p, "has no effect, because "+sessionAttrsKey+" chooses the host; remove it")
		case p.key == "hosts", p.key == "shard":
			im.fatalProblems = append(im.fatalProblems, config.Problem{At: p.at, Key: p.key, Rule: "is a key of Fencepost's TOML format; list the servers in host"})
		default:
			rest = append(rest, p)
		}
	}
	return rest
}

func isTargetKey(key string) bool { return key == sessionAttrsKey || key == "target" }

// resemblesTargetKey reports whether an unknown or misplaced key was probably meant to make a line follow the primary. That includes other
// programs' names, such as pgjdbc's targetServerType, but not a key that begins as a comment does.
func resemblesTargetKey(key string) bool {
	if strings.IndexAny(key, ";#") == 0 {
		return false
	}
	letters := strings.NewReplacer("_", "", "-", "", ".", "").Replace(strings.ToLower(key))
	isSlip := config.EditDistance(letters, "targetsessionattrs") <= 5 || config.EditDistance(letters, "target") <= 2
	return isSlip || strings.HasPrefix(letters, "target") || strings.Contains(letters, "sessionattr")
}

// rejectIfTargetTypo reports whether an unknown or misplaced key was probably meant as target_session_attrs. If so, it records a fatal
// problem, because a line without that key sends writes to its standbys.
func (im *importer) rejectIfTargetTypo(e entry) bool {
	if !resemblesTargetKey(e.key) {
		return false
	}
	meant := sessionAttrsKey
	if e.section != "databases" {
		meant += " on a line of [databases]"
	}
	rule := "the key is unknown here, did you mean " + meant + "? A mistake in that key is not skipped, because writes would go to standbys"
	im.fatalProblems = append(im.fatalProblems, config.Problem{At: e.at, Key: e.key, Rule: rule})
	return true
}

// parseTarget returns the target that a line asks for with target_session_attrs or target. It records a fatal problem for a value that is
// unsupported, or that contradicts the line's other target.
func (im *importer) parseTarget(pairs []entry) config.Target {
	const values = "read-write, primary, standby, prefer-standby or any"
	var chosen config.Target
	for _, p := range pairs {
		if !isTargetKey(p.key) {
			continue
		}
		target, isKnown := targetByValue[strings.ToLower(withoutQuotes(p.value))]
		problem := config.Problem{At: p.at, Key: p.key, Value: quote(p.value)}
		switch {
		case p.value == "" || strings.Contains(p.value, "="): // After an empty value, p.value is the next pair, which may be a password.
			problem.Value = ""
			problem.Rule = "has no value; write " + values
		case !isKnown:
			problem.Rule = "is not supported; write " + values
		case p.key == sessionAttrsKey && target == config.TargetAny: // It is libpq's default, so it asks for no target, as in a URL.
			continue
		case chosen != "" && chosen != target:
			problem.Rule = "contradicts the line's other target; keep only " + sessionAttrsKey
		default:
			chosen = target
			continue
		}
		im.fatalProblems = append(im.fatalProblems, problem)
	}
	return cmp.Or(chosen, config.TargetReadWrite)
}

// checkPorts records a fatal problem unless there is one port for all hosts or one for each host, as libpq requires. Guessing the ports
// could leave out the next primary.
func (im *importer) checkPorts(line entry, hosts, ports []string) {
	if len(ports) > 1 && len(ports) != len(hosts) {
		im.fatalProblems = append(im.fatalProblems, config.Problem{At: line.at, Key: "port", Rule: "must be one port for all hosts, or one for each name in host"})
	}
}

func hasKey(entries []entry, key string) bool {
	return slices.ContainsFunc(entries, func(e entry) bool { return e.key == key })
}
