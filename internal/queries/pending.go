package queries

import (
	"slices"
	"strings"

	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// maxPendingMessages is how many messages Pending reads.
const maxPendingMessages = 12

// Pending returns the shape of the first statement in messages that no server has got yet, or "" if that is not known. It passes over
// BEGIN and the like if another statement follows. See uncheckedShape for what is left out. known may be nil.
func Pending(messages []byte, known Statements) string {
	var follower Follower
	var shape string
	count := 0
	for m := range wire.Messages(messages) {
		follower.keep(request.Message{Type: m.Type, Size: int32(len(m.Body)), Body: m.Body}, known)
		if text := uncheckedShape(follower.text); text != "" {
			shape = text
		}
		verb, _, _ := strings.Cut(shape, " ")
		isTelling := shape != "" && !slices.Contains(framingVerbs, verb)
		count++
		if isTelling || count == maxPendingMessages {
			break
		}
	}
	return shape
}

// dataVerbs begin the statements whose whole shape is shown before a server has checked them.
var dataVerbs = []string{"select", "with", "values", "table", "insert", "update", "delete", "merge", "call"}

// uncheckedShape spells statements that may have syntax errors, where a password without quotes would pass for a name. Commands other
// than dataVerbs keep only their first keyword. The result ends before the first statement that begins with no known command.
func uncheckedShape(text []byte) string {
	var all string
	r := read(text)
	for {
		shape := r.ShapeText(r.cut, MaxText) // It has no word of an unknown command.
		verb := verbOf(shape)
		if !slices.Contains(dataVerbs, verb) {
			shape = verb
		}
		if all != "" {
			shape = "; " + shape
		}
		if verb == "" || len(all)+len(shape) > MaxText {
			return all
		}
		all += shape
	}
}

func verbOf(shape string) string {
	afterVerb := strings.TrimLeft(shape, "abcdefghijklmnopqrstuvwxyz")
	return strings.TrimSuffix(shape, afterVerb)
}

// HideUnchecked is called before End for a request that no server will get. Its commands other than dataVerbs count as if they had
// a syntax error.
func (l *Follower) HideUnchecked() {
	for i := l.head; i < len(l.open); i++ {
		s := l.open[i].shape
		if s != nil && s.text != "begin" && !slices.Contains(dataVerbs, verbOf(s.text)) {
			l.open[i].shape = l.table.disown(s)
		}
	}
}
