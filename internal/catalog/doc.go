// Package catalog knows what the code in a database can do to a session, and which statements can run that code without showing it.
// It is pure.
//
// Read sends simple queries on any connection to a server, and builds a Catalog. Catalog.Reach then answers for a client's text.
//
//	read.go                compares checksums, and fetches the rows that have changed; sections.go and queries.go have the SQL
//	response.go            packs rows into chunks (chunk.go) as they arrive; bodies.go analyses each distinct text among them once
//	snapshot.go            the chunks that a Catalog keeps for the next Read
//	memory.go              estimates the size of all this, for Options.MaxBytes
//	reader.go …            reads SQL and PL/pgSQL, clients' texts and functions' bodies alike: what they do, which names they use, and how
//	dynamic.go             reads the SQL of EXECUTE; builttext.go evaluates its expression, with quoting.go and variables.go
//	spellings.go           calls that look like columns; plainddl.go has the DDL that leaves a catalog current
//	purity.go              whether an IMMUTABLE function depends on the session; literals.go does the same for literals
//	trees.go               the same for what the server keeps parsed: defaults, checks, views, policies, rules, BEGIN ATOMIC
//	build.go …             joins these to a graph, whose nodes are an object or a name in one role, and closes it
//	indirect.go            adds what the planner evaluates, and what functions such as pg_input_is_valid run
//	newtables.go           adds plain tables to a Catalog without a new graph
//	newcode.go             what statements can leave by one Catalog, and could not by an earlier one
//	builtins.go            what is known of PostgreSQL's own functions; extensions.go of those in C and other languages
//	local.go               what is known to stay inside its transaction
//
// A look for reads also finds which texts a standby answers as the primary would, and a Chooser tells for each.
//
//	choice.go              the verdict, its reasons, and what is remembered of it
//	choicetext.go          finds the relations, calls, types and operators in a text, and choicenames.go looks them up
//	choicetree.go          the same for what the server keeps parsed
//	choicebuild.go         gives each name the reason of all that is behind it; choicerows.go has what is behind each kind of object
//	choicewords.go         PostgreSQL's own functions, by what a standby makes of them
//
// Names count whatever their schema and arguments, and all names beyond ASCII count as one, since neither search_path nor
// client_encoding is known here. So Reach errs towards too much. docs/session-state.md says what it can miss.
package catalog
