package twins

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// listed names a documented difference by words from the list in docs/drivers.md,
// or from "Prepared statements and settings" in docs/limits.md.
type listed string

// The differences that a Tally counts.
const (
	emptyForNull          listed = "may read as `''` instead of NULL"
	nullForEmpty          listed = "may read as NULL instead of `''`"
	respelledList         listed = "reads as `a, b`"
	lostNumbers           listed = "they can fail with 55000"
	processNumber         listed = "`pg_backend_pid()` can change between transactions"
	sharedStatements      listed = "`pg_prepared_statements`"
	cancelledAtClose      listed = "closes its socket without Terminate"
	reusedParse           listed = "may run as it was parsed before"
	answersAfterTerminate listed = "sends Terminate and waits"
	recreatedType         listed = "0A000 instead of 42704"
)

// accepted is all that may differ between the twins, and what exactly is accepted. The scripts bring about each of them.
var accepted = []struct {
	listed listed
	how    string
}{
	// reading.go
	{"may use the new table once", "the direct run prepares the statement later, and has to give the same answers"},
	{"is interpreted with the client's current settings", "a statement that is prepared earlier than its Bind gets the settings of the Bind"},
	{"statement can miss the new table", "the same"},
	{"In a failed transaction", "the answer is the error that a Parse gets at that moment"},
	{"without its ParameterDescription", "the same"},

	// answers.go
	{emptyForNull, "an empty value where the direct session has NULL"},
	{nullForEmpty, "NULL where the direct session has an empty value"},
	{respelledList, "that spelling of search_path, after a reset in the same transaction or the same write"},
	{processNumber, "a number that is constant within a transaction, and that no other open transaction has"},
	{sharedStatements, "only texts that the same client has parsed, and Fencepost's own"},
	{recreatedType, "the error for a changed result type, where the direct session fails because the old type is gone"},

	// events.go, numbers.go
	{lostNumbers, "the direct session runs DISCARD SEQUENCES between two transactions, if the server connection may have changed hands"},
	{cancelledAtClose, "the direct run leaves out the last messages; it must do so if the server was still running them"},

	// reused.go
	{reusedParse, "a second direct session parses the text before DDL that Fencepost has not seen, and has to give the answers"},

	// direct.go
	{answersAfterTerminate, "the answers that a server gives to the same messages and a Flush, or the first of them"},
}

// Tally counts how often a run has accepted each documented difference.
type Tally map[listed]int

// Add adds the counts of another run.
func (t Tally) Add(other Tally) {
	for kind, n := range other {
		t[kind] += n
	}
}

// String has one line for each difference that has occurred.
func (t Tally) String() string {
	var b strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(t)) {
		fmt.Fprintf(&b, "%7d  %s\n", t[kind], kind)
	}
	return b.String()
}
