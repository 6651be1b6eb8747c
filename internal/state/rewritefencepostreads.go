package state

import (
	"slices"
	"strings"

	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
)

// A server treats fencepost.reads as a custom setting, so SET, SET LOCAL, RESET and a rollback work as for any other setting. But the
// server knows neither the valid values nor the client's default. This file replaces the two statements that depend on them: a SET with an
// invalid value, and SHOW.

// RewriteFencepostReads returns sql with each SHOW of fencepost.reads replaced by a SELECT, and each SET of it to an invalid value replaced
// by a statement that raises an error. It returns nil if there is nothing to replace, or if the text is ambiguous. sql ends at its first
// zero byte. values are the valid values, and byDefault is the client's value before any SET.
func RewriteFencepostReads(sql []byte, values []string, byDefault string) (text []byte) {
	lexer := sqltext.NewLexer(sql)
	copied := 0
	for head := lexer.Next(); head.Class != sqltext.EndOfText; head = lexer.Next() {
		isOurs := lexer.Is(head, "set", "show") && lexer.ConsumeNameIsFencepostReads(head)
		var rest []sqltext.Token
		end := head
		for !end.EndsStatement() {
			end = lexer.Next()
			if isOurs && !end.EndsStatement() {
				rest = append(rest, end)
			}
		}
		var replacement string
		switch {
		case !isOurs:
		case lexer.Is(head, "show") && len(rest) == 0:
			replacement = showReadsSQL(byDefault)
		case lexer.Is(head, "set") && len(rest) == 1 && !lexer.Is(rest[0], "default"):
			if value := lexer.LowercaseSettingValue(rest[0]); !slices.Contains(values, value) {
				replacement = raiseErrorSQL(pgerr.InvalidStartupValue(sqltext.ReadsOption, value, strings.Join(values, ", ")))
			}
		}
		if replacement != "" {
			text = append(append(text, sql[copied:head.Start]...), replacement...)
			copied = end.Start
		}
	}
	if text == nil || lexer.Ambiguous {
		return nil
	}
	return append(text, lexer.Text()[copied:]...)
}

// showReadsSQL returns the SELECT that replaces SHOW fencepost.reads. It treats an empty value as byDefault, because a custom setting is
// empty after a RESET.
func showReadsSQL(byDefault string) string {
	const current = `pg_catalog.lower(pg_catalog.current_setting('` + sqltext.ReadsOption + `', true))`
	return `SELECT CASE WHEN ` + current + ` OPERATOR(pg_catalog.<>) '' THEN ` + current + ` ELSE '` + byDefault + `' END AS "` + sqltext.ReadsOption + `"`
}

// raiseErrorSQL returns a statement that fails with e. Characters outside ASCII in the message become "?", so that the message means the
// same in each encoding.
func raiseErrorSQL(e *pgerr.Error) string {
	asASCII := func(c rune) rune {
		if c >= 0x80 {
			return '?'
		}
		return c
	}
	body := "BEGIN RAISE USING ERRCODE = '" + e.Code + "', MESSAGE = " + quoteLiteralList([]string{strings.Map(asASCII, e.Message)}) +
		", HINT = " + quoteLiteralList([]string{e.Hint}) + "; END"
	return "DO " + quoteLiteralList([]string{body})
}
