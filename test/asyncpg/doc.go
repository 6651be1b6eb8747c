// Package asyncpg runs the tests of the Python driver asyncpg directly and through Fencepost, in session and in transaction
// mode. None may hang, and each that goes otherwise through Fencepost needs its reason in reasons_test.go.
//
//	make test-asyncpg
package asyncpg
