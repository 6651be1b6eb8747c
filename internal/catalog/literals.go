package catalog

import (
	"bytes"
	"regexp"

	"fencepost/internal/sqltext"
)

// The server converts a literal in a function's body when the session first runs that statement, and keeps the value in a plan. So
// '2030-01-01 12:00' as a timestamptz stays in the time zone of that moment, whatever the function's volatility is. The literal's type
// often comes from a column or a variable, so this file goes by the literal's form.

const (
	isoDate    = `\d{4}-\d\d?-\d\d?`
	isoTime    = `[ t]\d\d?:\d\d(:\d\d(\.\d+)?)?`
	monthName  = `(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*`
	clockWords = `(now|today|tomorrow|yesterday)`
)

var (
	// formattedLiteral finds dates and times, also in arrays and ranges, and intervals with a leading sign and amounts of money.
	formattedLiteral = regexp.MustCompile(`\d[-/]\d\d?[-/]\d|(^|[^.\d])\d+\.\d\d?\.\d\d+($|[^.\d])|\d:\d\d|^\s*\d{8}($|[ t+-])|` +
		`\b` + monthName + `[-/., ]+\d|\d` + monthName + `\d|^\s*-\s*\d.* \d|^\s*-?\$\d`)
	localISOLiteral = regexp.MustCompile(`^` + isoDate + `(` + isoTime + `)?$`)
	zonedISOLiteral = regexp.MustCompile(`^` + isoDate + `(` + isoTime + `)? ?(z|utc|gmt|[-+]\d\d?(:?\d\d)?)$`)
	clockLiteral    = regexp.MustCompile(`^\s*` + clockWords + `[\s\d:]*$`)
)

// maxLiteral is how much of a literal is looked at.
const maxLiteral = 128

// literal notes a string in a function's body.
func (r *reader) literal(t, next sqltext.Token) {
	if r.dynamic { // The server keeps no plan of dynamic SQL.
		return
	}
	value := r.l.AppendValue(nil, t)
	value = sqltext.Lower(value[:min(len(value), maxLiteral)])
	l, typ := r.l, r.last
	if next.Class == sqltext.Cast || l.Is(next, "as") {
		typ = l.Next()
	}
	isTime := l.Spells(typ, "timestamptz", "timestamp", "date", "time", "timetz", "zone")
	hasNoZone := l.Is(typ, "date") || l.Is(typ, "timestamp") && !l.Is(l.Peek(), "with") && l.Peek().Sign != '('
	readsClock := clockLiteral.Match(value)
	switch {
	case readsClock && isTime, string(value) == "now":
		r.code.note(Folds, "a literal such as 'now', which a plan keeps")
	case zonedISOLiteral.Match(value), hasNoZone && localISOLiteral.Match(value):
	case readsClock, formattedLiteral.Match(value), l.Is(typ, "money", "xml"), isTime && bytes.ContainsAny(value, "0123456789"):
		r.code.does |= Converts
	}
}
