// Package catalog knows what the code in a database can do to a session, and which statements can run that code without showing it.
//
// A Look asks a server, with simple queries on any connection, and Builds a Catalog. Catalog.Reach then answers for a client's text.
//
//	look.go, queries.go    the questions: a fingerprint, and the contents if it has changed
//	reader.go …            reads SQL and PL/pgSQL, clients' texts and functions' bodies alike: what they do, which names they use, and how
//	trees.go               the same for what the server keeps parsed: defaults, checks, views, policies, rules, BEGIN ATOMIC
//	build.go …             joins these to a graph, whose nodes are an object or a name in one role, and closes it
//	builtins.go            what is known of PostgreSQL's own functions; extensions.go of those in C and other languages
//
// Names count whatever their schema and arguments, and all names beyond ASCII count as one, since neither search_path nor
// client_encoding is known here. So Reach errs towards too much. docs/session-state.md says what it can miss.
package catalog
