// Package sqltext reads SQL, and nothing else in Fencepost does. It has no parser: a Lexer cuts a text into tokens as PostgreSQL's does.
//
// Neither client_encoding nor standard_conforming_strings is known here, since the text itself or one that is on its way may change
// them. Where one of them, or the server's version, has a say in where a token ends, the lexer is Unsure.
package sqltext
