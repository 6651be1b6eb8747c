package pgbouncer

import (
	"slices"
	"strings"

	"fencepost/internal/config"
)

// This file decides whether a line of [databases] follows the primary, and which servers its clients then get (decision 0126).

// sessionAttrsKey is libpq's key for choosing among several hosts. PgBouncer does not have it.
const sessionAttrsKey = "target_session_attrs"

// targets are libpq's values of target_session_attrs. Its "read-only" is missing: that includes a read-only primary, and no writable one.
var targets = map[string]config.Target{
	"read-write":     config.TargetReadWrite,
	"primary":        config.TargetReadWrite,
	"standby":        config.TargetStandby,
	"prefer-standby": config.TargetPreferStandby,
	"any":            config.TargetAny,
}

// failoverWait is the failover_max_reconnect that the command init writes. A line that follows the primary gets it as a default.
const failoverWait = "120s"

// followsPrimary reports whether the hosts of a line are a shard with the role auto. With one host, target alone does not ask for
// that, because version 0.6.0 serves such a line without a monitor.
func followsPrimary(pairs []entry, hostCount int) bool {
	return hasKey(pairs, sessionAttrsKey) || hasKey(pairs, "target") && hostCount > 1
}

// follow writes the shard and the target of a line that follows the primary. It returns the pairs that are left to write.
func (im *importer) follow(shard *shard, pairs []entry) (rest []entry) {
	target := im.target(pairs)
	shard.mayNeedPrimary = shard.mayNeedPrimary || target != config.TargetStandby
	im.line("shard = %s", quote(shard.name))
	im.line("target = %s", quote(string(target)))
	// The default goes to the database and not to [fencepost], where it would change the lines that do not follow the primary.
	if !hasKey(pairs, "failover_max_reconnect") && !hasKey(im.general, "failover_max_reconnect") {
		im.line("failover_max_reconnect = %s", quote(failoverWait))
	}
	for _, p := range pairs {
		switch {
		case isTargetKey(p.key):
		case isShardKey(p.key):
			im.setForShard(shard, p)
		case p.key == "load_balance_hosts":
			im.note(p, "has no effect, because "+sessionAttrsKey+" chooses the host; remove it")
		case p.key == "hosts", p.key == "shard":
			im.refusals = append(im.refusals, config.Problem{At: p.at, Key: p.key, Rule: "is a key of Fencepost's TOML format; list the servers in host"})
		default:
			rest = append(rest, p)
		}
	}
	return rest
}

func isTargetKey(key string) bool { return key == sessionAttrsKey || key == "target" }

// target returns what the pairs of a line ask for, and refuses a value that has no target.
func (im *importer) target(pairs []entry) config.Target {
	const values = "read-write, primary, standby, prefer-standby or any"
	var chosen config.Target
	for _, p := range pairs {
		if !isTargetKey(p.key) {
			continue
		}
		target, isKnown := targets[strings.ToLower(withoutQuotes(p.value))]
		problem := config.Problem{At: p.at, Key: p.key, Value: quote(p.value)}
		switch {
		case strings.Contains(p.value, "="): // The value is empty, and this is the next pair, which may be a password.
			problem.Value = ""
			problem.Rule = "has no value; write " + values
		case !isKnown:
			problem.Rule = "is not supported; write " + values
		case chosen != "" && chosen != target:
			problem.Rule = "contradicts the line's other target; keep only " + sessionAttrsKey
		default:
			chosen = target
			continue
		}
		im.refusals = append(im.refusals, problem)
	}
	return chosen
}

// checkPorts refuses a list of ports that does not fit the hosts, as libpq does. A guess could leave out the next primary.
func (im *importer) checkPorts(line entry, hosts, ports []string) {
	if len(ports) > 1 && len(ports) != len(hosts) {
		im.refusals = append(im.refusals, config.Problem{At: line.at, Key: "port", Rule: "must be one port for all hosts, or one for each name in host"})
	}
}

func hasKey(entries []entry, key string) bool {
	return slices.ContainsFunc(entries, func(e entry) bool { return e.key == key })
}
