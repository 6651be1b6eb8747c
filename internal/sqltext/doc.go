// Package sqltext reads SQL without a parser. A Lexer, which other packages use too, cuts a text into tokens as PostgreSQL's lexer does,
// and Analyze derives the Facts of a Query or Parse from the tokens before the message is sent. Lexer.NextShapeHash identifies a statement
// regardless of its constants. The package is pure.
//
// Neither client_encoding nor standard_conforming_strings is known to the analysis, since a statement that is still in flight may change
// them. If the end of a token depends on one of these settings or on the server's version, the lexer sets Ambiguous, and the Facts assume
// the worst case.
//
// Almost all texts have no SessionReport, because they leave the session unchanged whether they succeed or fail. For the other texts, the
// report lists the SessionEffects that they may have. The session is inspected on the server later (package state), since only the server
// knows what was rolled back, refused, or done inside a function. These are the main effects:
//
//	SELECT, INSERT … calling only known functions       no report
//	current_setting('a.b'), SHOW a.b                    no effect, but the names
//	SET x, set_config('x', …, false)                    ChangesSettings, with the names
//	SET LOCAL x, set_config('x', …, true)               usually no report; AffectsParsing if parses or plans depend on x
//	RESET x, SET x TO DEFAULT                           ResetsSettings, with the names
//	RESET ALL, DISCARD ALL                              ResetsAll
//	CREATE, SELECT INTO, PREPARE, DECLARE … WITH HOLD,
//	session-level advisory locks                        MayPinSession
//	LISTEN, UNLISTEN                                    Listens, with the channels
//	CALL, functions that are not built in               CallsUserCode, with their names
//	DO, EXECUTE                                         RunsUnseenCode
//	LOAD                                                LoadsLibrary, with the library
//	setseed, SET SESSION AUTHORIZATION …                LeavesInvisibleState: no inspection can find it
//	a text that is too long or ambiguous                RunsUnseenCode
package sqltext
