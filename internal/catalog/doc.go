// Package catalog knows what the code in a database can do to a session, and which statements can run that code indirectly, for example
// through a trigger or a view. It is pure: all I/O is left to the caller's Querier.
//
// Fetch sends simple queries on any connection to a server, and builds a Catalog. Catalog.IndirectEffectsOf then returns the SideEffects of
// a client's SQL. The main files are:
//
//	catalog.go                     the Catalog and its lookups; sideeffects.go has the effects that they return
//	fetch.go                       compares checksums, and fetches the rows that have changed
//	fetchqueries.go                builds the SQL for that, from the sections in systemcatalogqueries.go
//	fetchresponse.go               packs rows into chunks (rowchunk.go) as they arrive
//	bodycache.go                   analyses each distinct piece of code once
//	rowsnapshot.go                 the chunks that a Catalog keeps for the next Fetch
//	changecheck.go                 compares the checksums for a caller that cannot block
//	memoryestimate.go              estimates the memory of a Catalog and of its build, for FetchOptions.MaxBytes
//	sqlanalyzer.go …               analyses SQL and PL/pgSQL, from clients and in functions: its effects, and the names that it uses
//	dynamicsql.go                  analyses the SQL of EXECUTE, whose expression evaldynamicsqlstrings.go evaluates
//	columnorfunctioncall.go        function calls that look like columns
//	harmlessddl.go                 recognizes the DDL that leaves a catalog current
//	sessiondependentimmutables.go  whether an IMMUTABLE function depends on the session
//	sessiondependentliterals.go    whether a literal in a function does
//	resetstartupsettings.go        which of a client's startup settings a function may reset
//	setting_reads.go               the custom settings that the code reads
//	nodetree.go                    analyses the code that the server stores parsed: defaults, checks, views, policies, rules, BEGIN ATOMIC
//	graphbuilder.go …              joins the analyses into a call graph (callgraph.go), and propagates side effects to callers
//	plannerandtypeinputcalls.go    adds the code that the planner evaluates, and the code that functions such as pg_input_is_valid run
//	statefulcodereport.go          lists the code that makes statements more expensive
//	addtableswithoutrebuild.go     adds plain tables to a Catalog without a full build
//	new_hidden_state.go            whether a Catalog shows hidden state that an earlier one did not
//	builtinfunctions.go            the effects of PostgreSQL's own functions; extensioneffects.go has those of C and other languages
//	externaleffects.go             which code may have effects that a rollback does not undo
//	writecheck.go                  whether SQL can write; noeffectbuiltins.go knows the built-in functions that cannot
//	guesswithoutcatalog.go         what is assumed about a database whose catalog has not been fetched
//	recordandrechecklogin.go       what a server decides at a login, and whether a new login would begin in the same way
//	session_defaults.go            the values with which a login begins
//
// With FetchOptions.ForStandbyReads, a Catalog also knows which reads are standby-safe: a standby answers them as the primary would. A
// ReadClassifier decides that for each text.
//
//	standbysafe.go             the ReadClassifier, its cache, and the reasons for which a text stays on the primary
//	standbysafescanner.go      finds the relations, calls, types and operators in a text; standbysafescannames.go looks them up
//	standbysafenodetree.go     finds them in the code that the server stores parsed
//	standbysafegraph.go        propagates the reasons from objects to names; standbysafegraphobjects.go has what each object depends on
//	standbysafebuiltins.go     classifies PostgreSQL's own functions by how they behave on a standby
//	compareserverenvs.go       compares the default settings, collations and clocks of two servers
//	findcustomsettingreads.go  finds the custom settings that a text reads, so that their defaults can be compared too
//
// A name matches every object of that name, whatever its schema and arguments are, and all non-ASCII names count as one. The reason is that
// this package knows neither search_path nor client_encoding. So IndirectEffectsOf errs towards reporting too much. docs/session-state.md
// says what it can miss.
package catalog
