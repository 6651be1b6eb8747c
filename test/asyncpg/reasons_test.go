//go:build asyncpg

package asyncpg

import (
	"regexp"
	"strings"
)

// reasons say why a test may fail through Fencepost alone, and with which words.
var reasons = []struct{ mode, tests, words, why string }{
	{"", `test_listen_(01|02|notletters)$`, "First differing element 1",
		"compares the driver's process number, which is Fencepost's, with that in a notification"},
	{"session", `test_execute_script_interrupted_by_server$`, "the server connection was lost",
		"expects the server's 57P01 for a terminated pg_sleep(); Fencepost says 08006"},
	{"transaction", `test_execute_script_interrupted_by_server$`, "ConnectionDoesNotExistError not raised",
		"expects the server's 57P01 for a terminated pg_sleep(), which Fencepost replays"},
	{"", `^test_pool\.`, "unexpected connection_lost() call",
		"a race in asyncpg: its pool closes and cancels a connect that has sent nothing yet"},
	{"transaction", `test_pool_remote_close$`, "cannot signal a server process",
		"terminates the pg_backend_pid() of another client's earlier transaction"},
	{"transaction", `test_copy_records_to_table_no_stmt_cache$`, " != 0",
		"counts the rows of pg_prepared_statements"},
	{"transaction", `test_prepare_explicitly_named$`, `"foobar" does not exist`,
		"runs a statement of the extended protocol by SQL's EXECUTE"},
}

// reason is why a test has failed in a pool mode, "" if that is not known.
func reason(mode, name, failure string) string {
	for _, r := range reasons {
		if (r.mode == "" || r.mode == mode) && regexp.MustCompile(r.tests).MatchString(name) && strings.Contains(failure, r.words) {
			return r.why
		}
	}
	return ""
}
