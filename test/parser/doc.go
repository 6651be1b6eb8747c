// Package parser compares Fencepost's readers of SQL with PostgreSQL's own parser, which runs as WebAssembly.
//
// It is a Go module of its own, so that the program does not depend on that parser. make test-parser runs it.
package parser
