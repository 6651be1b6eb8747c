package cluster

import (
	"regexp"
	"strings"
)

// This file turns the lines of memberlist's log into sentences for SHOW FLEET. The log keeps the lines themselves.

// lateMessagesText is the one explanation for all of memberlist's lines about a stall or a bad network. One stall causes many different
// lines.
const lateMessagesText = "messages between members were late or lost, because a member stalled or the network dropped TCP or UDP packets"

// memberlistLogExplanations are tried in order. Each pattern is matched against a line in lower case.
var memberlistLogExplanations = []struct {
	pattern  *regexp.Regexp
	sentence string
}{
	{regexp.MustCompile(`unacceptable label "[^"]`), "messages of a fleet with another name were refused"},
	{regexp.MustCompile(`stream with unacceptable label ""`), "connections to the fleet's port sent no fleet name, as happens with a health check or a member's timeout"},
	{regexp.MustCompile(`decrypt|encrypt`), "messages with another secret_key were refused"},
	{regexp.MustCompile(`unexpected node`), "messages for an earlier process at this address arrived, as they do after a restart"},
	{regexp.MustCompile(`conflicting address`), "a member is known under two addresses"},
	{regexp.MustCompile(`refuting|timeout|deadline|eof|broken pipe|connection re|udp probes|queue full|too many pending|` +
		`failed to (send|forward|push)|failed fallback|push/pull with`), lateMessagesText},
	{regexp.MustCompile(`decode|decompress|checksum|truncated|too short|not supported|invalid|missing|label`), "unreadable messages arrived at the fleet's port"},
}

var senderAddressPattern = regexp.MustCompile(`\bfrom=([0-9a-fA-F:.\[\]]+)`)

// explainMemberlistLogLine returns the sentence for a line of memberlist's log, and the sender if that helps to find the cause.
func explainMemberlistLogLine(line string) (sentence, detail string) {
	sentence = `the exchange with other members had an error, which is logged as "fleet: problem"`
	lower := strings.ToLower(line)
	for _, s := range memberlistLogExplanations {
		if s.pattern.MatchString(lower) {
			sentence = s.sentence
			break
		}
	}
	from := senderAddressPattern.FindStringSubmatch(line)
	if from == nil || sentence == lateMessagesText {
		return sentence, ""
	}
	return sentence, "from " + from[1]
}
