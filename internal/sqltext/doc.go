// Package sqltext reads SQL, and nothing else in Fencepost does. It has no parser: a Lexer cuts a text into tokens as PostgreSQL's does,
// and Read draws the Facts of a Query or Parse from them before it is sent. Lexer.Shape identifies a statement apart from its constants.
// The package is pure.
//
// Neither client_encoding nor standard_conforming_strings is known here, since a text that is on its way may change them. Where one
// of them, or the server's version, has a say in where a token ends, the lexer is Unsure, and the Facts are the worst that can be.
//
// Almost all texts have no Report: whatever becomes of them, the session is the same afterwards. For the others it says what they may
// do. The server is asked later (package state), since only it knows what was rolled back, refused, or done inside of a function.
//
//	SELECT, INSERT … calling known functions alone      nil
//	SET x, SET LOCAL x, set_config('x', …)              Sets, with the names; nil if it lasts as long as the transaction
//	RESET, DISCARD, SET x TO DEFAULT                    Resets, with the names
//	CREATE, SELECT INTO, PREPARE, DECLARE … WITH HOLD,
//	advisory locks of a session                         Keeps
//	LISTEN, UNLISTEN                                    Listens, with the channels
//	CALL, functions that are not built in               Calls, with their names
//	DO, EXECUTE                                         Hidden
//	LOAD                                                Loads, with the library
//	setseed, SET SESSION AUTHORIZATION …                Sticks: no question shows it
//	what is too long, or cannot be read for certain     Hidden
package sqltext
