package state

import (
	"slices"
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// A server takes fencepost.reads for a custom setting, so SET, SET LOCAL, RESET and a rollback work as they do for any other. But the
// server knows neither the valid values nor the client's default. This file replaces the two statements that need those.

// WithReadsOption returns a text in which these statements are replaced, or nil if it has none. A zero byte ends sql. values are the valid
// ones, and byDefault is the client's value before any SET.
func WithReadsOption(sql []byte, values []string, byDefault string) (text []byte) {
	lexer := sqltext.Lex(sql)
	copied := 0
	for head := lexer.Next(); head.Class != sqltext.End; head = lexer.Next() {
		isOurs := lexer.Is(head, "set", "show") && lexer.NamesReads(head)
		var rest []sqltext.Token
		end := head
		for !end.Ends() {
			end = lexer.Next()
			if isOurs && !end.Ends() {
				rest = append(rest, end)
			}
		}
		var replacement string
		switch {
		case !isOurs:
		case lexer.Is(head, "show") && len(rest) == 0:
			replacement = showReads(byDefault)
		case lexer.Is(head, "set") && len(rest) == 1 && !lexer.Is(rest[0], "default"):
			if value := lexer.SettingValue(rest[0]); !slices.Contains(values, value) {
				replacement = raise(pgerr.InvalidStartupValue(sqltext.ReadsOption, value, strings.Join(values, ", ")))
			}
		}
		if replacement != "" {
			text = append(append(text, sql[copied:head.Start]...), replacement...)
			copied = end.Start
		}
	}
	if text == nil || lexer.Unsure {
		return nil
	}
	return append(text, lexer.Text()[copied:]...)
}

// showReads takes the place of SHOW. After a RESET, a custom setting is empty.
func showReads(byDefault string) string {
	const current = `pg_catalog.lower(pg_catalog.current_setting('` + sqltext.ReadsOption + `', true))`
	return `SELECT CASE WHEN ` + current + ` OPERATOR(pg_catalog.<>) '' THEN ` + current + ` ELSE '` + byDefault + `' END AS "` + sqltext.ReadsOption + `"`
}

// raise returns a statement that fails with e. Its texts are in ASCII, so that they mean the same in each encoding.
func raise(e *pgerr.Error) string {
	asASCII := func(c rune) rune {
		if c >= 0x80 {
			return '?'
		}
		return c
	}
	body := "BEGIN RAISE USING ERRCODE = '" + e.Code + "', MESSAGE = " + literals([]string{strings.Map(asASCII, e.Message)}) +
		", HINT = " + literals([]string{e.Hint}) + "; END"
	return "DO " + literals([]string{body})
}
