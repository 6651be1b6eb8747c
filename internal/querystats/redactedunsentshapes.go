package querystats

import (
	"slices"
	"strings"

	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// maxUnsentMessages is the most messages that UnsentShapeText and UnsentFirstStatementShapeID read.
const maxUnsentMessages = 12

// UnsentShapeText returns the shapes (the SQL without its constants) of a client's statements that have not been sent to a server yet. It
// uses the first message that contains or binds SQL. If that message begins with a control statement such as BEGIN, a later message with
// SQL is preferred. It returns "" if no shape is known. See redactedShapeText for what is left out. The parameter known may be nil.
func UnsentShapeText(messages []byte, known PreparedStatements) string {
	var tracker LeaseTracker
	var shape string
	count := 0
	for m := range wire.Messages(messages) {
		tracker.keepLatestText(request.Message{Type: m.Type, BodySize: int32(len(m.Body)), Body: m.Body}, known)
		if text := redactedShapeText(tracker.text); text != "" {
			shape = text
		}
		verb, _, _ := strings.Cut(shape, " ")
		isTelling := shape != "" && !slices.Contains(controlVerbs, verb)
		count++
		if isTelling || count == maxUnsentMessages {
			break
		}
	}
	return shape
}

// dataVerbs are the first keywords of the statements whose whole shape may be shown before a server has checked their syntax.
var dataVerbs = []string{"select", "with", "values", "table", "insert", "update", "delete", "merge", "call"}

// redactedShapeText returns the shapes of statements that may have syntax errors, in which a password without quotes would pass for a name.
// A statement that does not begin with one of dataVerbs is reduced to its first keyword. The result ends before the first statement that
// begins with no known command.
func redactedShapeText(text []byte) string {
	var all string
	r := newStatementReader(text)
	for {
		shape := r.NextShapeText(r.isTruncated, MaxShapeTextBytes) // The shape of an unknown command contains none of its words.
		verb := verbOf(shape)
		if !slices.Contains(dataVerbs, verb) {
			shape = verb
		}
		if all != "" {
			shape = "; " + shape
		}
		if verb == "" || len(all)+len(shape) > MaxShapeTextBytes {
			return all
		}
		all += shape
	}
}

func verbOf(shape string) string {
	afterVerb := strings.TrimLeft(shape, "abcdefghijklmnopqrstuvwxyz")
	return strings.TrimSuffix(shape, afterVerb)
}

// RedactUnsentStatements must be called before EndLease for a request that no server will get. No server has checked its syntax, so a
// password without quotes could pass for a name. The pending statements are therefore redacted as if they had a syntax error. A plain BEGIN
// is exempt, and so are statements that begin with SELECT, INSERT or another of dataVerbs.
func (l *LeaseTracker) RedactUnsentStatements() {
	for i := l.head; i < len(l.pending); i++ {
		s := l.pending[i].shape
		if s != nil && s.text != "begin" && !slices.Contains(dataVerbs, verbOf(s.text)) {
			l.pending[i].shape = l.table.redactShape(s)
		}
	}
}
