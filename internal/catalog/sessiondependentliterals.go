package catalog

import (
	"bytes"
	"regexp"

	"fencepost/internal/sqltext"
)

// The server converts a literal in a function's body when the session first runs the statement, and keeps the value in a cached plan. So
// '2030-01-01 12:00' as a timestamptz keeps the time zone that the session had then, whatever the function's volatility is. This file finds
// literals whose value depends on the session. A literal's type often comes from a column or a variable, so they are recognized by their
// form.

const (
	isoDate    = `\d{4}-\d\d?-\d\d?`
	isoTime    = `[ t]\d\d?:\d\d(:\d\d(\.\d+)?)?`
	monthName  = `(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*`
	clockWords = `(now|today|tomorrow|yesterday)`
)

var (
	// formattedLiteral matches literals whose value may depend on settings: dates and times (also in arrays and ranges), intervals with a
	// leading sign, and amounts of money.
	formattedLiteral = regexp.MustCompile(`\d[-/]\d\d?[-/]\d|(^|[^.\d])\d+\.\d\d?\.\d\d+($|[^.\d])|\d:\d\d|^\s*\d{8}($|[ t+-])|` +
		`\b` + monthName + `[-/., ]+\d|\d` + monthName + `\d|^\s*-\s*\d.* \d|^\s*-?\$\d`)
	localISOLiteral = regexp.MustCompile(`^` + isoDate + `(` + isoTime + `)?$`)
	zonedISOLiteral = regexp.MustCompile(`^` + isoDate + `(` + isoTime + `)? ?(z|utc|gmt|[-+]\d\d?(:?\d\d)?)$`)
	clockLiteral    = regexp.MustCompile(`^\s*` + clockWords + `[\s\d:]*$`)
)

// maxLiteralBytes is the number of bytes at the start of a literal that are examined.
const maxLiteralBytes = 128

// analyzeLiteral examines t, a string literal in a function's body, for a value that a cached plan would keep. It adds the effect
// FoldsSessionValue if the literal reads the clock, as 'now' does. It adds PlanDependsOnFormats if the value may depend on the session's
// settings.
func (r *sqlAnalyzer) analyzeLiteral(t, next sqltext.Token) {
	if r.isDynamicSQL { // The server keeps no plan of dynamic SQL.
		return
	}
	value := r.l.AppendUnquoted(nil, t)
	value = sqltext.LowerInPlace(value[:min(len(value), maxLiteralBytes)])
	l, typ := r.l, r.last
	if next.Class == sqltext.Cast || l.Is(next, "as") {
		typ = l.Next()
	}
	isTime := l.IsNamed(typ, "timestamptz", "timestamp", "date", "time", "timetz", "zone")
	hasNoZone := l.Is(typ, "date") || l.Is(typ, "timestamp") && !l.Is(l.Peek(), "with") && l.Peek().Char != '('
	readsClock := clockLiteral.Match(value)
	switch {
	case readsClock && isTime, string(value) == "now":
		r.body.addEffect(FoldsSessionValue, "a literal such as 'now', which a plan keeps")
	case zonedISOLiteral.Match(value), hasNoZone && localISOLiteral.Match(value):
	case readsClock, formattedLiteral.Match(value), l.Is(typ, "money", "xml"), isTime && bytes.ContainsAny(value, "0123456789"):
		r.body.flags |= PlanDependsOnFormats
	}
}
