// Package troubles compares Fencepost with PgBouncer on a bad machine. It has only tests.
//
// Each row of one table (table_test.go) is played three times against a real PostgreSQL: with PgBouncer, with Fencepost and the same
// pgbouncer.ini, and with Fencepost and the same settings in TOML. Fencepost must serve its clients wherever PgBouncer does.
// A row also says what PgBouncer does, and the test checks that too.
//
// The tests need root. They run in network and mount namespaces of their own, so that no trouble reaches the machine.
//
//	go test ./test/troubles
//	go test ./test/troubles -v -run 'TestTroubles/a_NAT/toml'
package troubles
