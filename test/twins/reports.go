package twins

import (
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"
)

// reports follows the ParameterStatus messages of a session. A server may send one anywhere in a request, and may repeat a value. So
// what is compared is the changes of each setting in each request.
type reports struct {
	// heard has the values at the last ReadyForQuery, and pending those that have come since.
	heard   map[string]string
	pending map[string][]string
	// keepsOnlyLast is for PostgreSQL 12 and 13. They report every step within a request, of which Fencepost may pass on only the result.
	keepsOnlyLast bool
}

func newReports(atLogin map[string]string) *reports {
	return &reports{heard: maps.Clone(atLogin), pending: map[string][]string{}, keepsOnlyLast: atLogin["server_version"] < "14"}
}

// follow takes any reply. For a ReadyForQuery it returns a line for each change in that request.
func (r *reports) follow(reply pgproto3.BackendMessage) (lines []string) {
	switch m := reply.(type) {
	case *pgproto3.ParameterStatus:
		if r.keepsOnlyLast {
			delete(r.pending, m.Name)
		}
		r.pending[m.Name] = append(r.pending[m.Name], m.Value)
	case *pgproto3.ReadyForQuery:
		for _, name := range slices.Sorted(maps.Keys(r.pending)) {
			lines = append(lines, r.changes(name)...)
		}
		clear(r.pending)
	}
	return lines
}

func (r *reports) changes(name string) (lines []string) {
	for _, value := range r.pending[name] {
		if respelled(value) != respelled(r.heard[name]) {
			lines = append(lines, "changed "+name+" to "+respelled(value))
		}
		r.heard[name] = value
	}
	return lines
}

// respelled hides a documented difference, which isRespelledList checks in the values at the end of the step.
func respelled(value string) string { return strings.Replace(value, spacedList, compactList, 1) }
