package show

import (
	"strings"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/catalog/catalogcache"
)

// catalogRow describes a database's catalog or, if isFunction is true, one function in that catalog.
type catalogRow struct {
	catalogcache.Status
	isFunction bool
	function   catalog.StatefulCode
}

var catalogColumns = Columns[catalogRow]{
	{"shard", Text, func(r *catalogRow) any { return r.Shard }},
	{"database", Text, func(r *catalogRow) any { return r.Database }},
	{"server", Text, (*catalogRow).server},
	{"function", Text, func(r *catalogRow) any { return nullUnless(r.isFunction, r.function.Name) }},
	{"effects", Text, func(r *catalogRow) any { return nullUnless(r.isFunction, r.function.Flags.String()) }},
	{"why", Text, func(r *catalogRow) any { return nullUnless(r.isFunction, r.function.Reason) }},
	{"reached_by", Text, func(r *catalogRow) any { return NullIfEmpty(r.function.IndirectCallers) }},
	{"extension", Text, func(r *catalogRow) any { return NullIfEmpty(r.function.Extension) }},
	{"state", Text, func(r *catalogRow) any { return nullUnless(!r.isFunction, catalogState(r.Status)) }},
	{"error", Text, (*catalogRow).lastError},
	{"age_us", Int8, func(r *catalogRow) any { return nullUnless(r.describesCatalog(), r.Age.Microseconds()) }},
	{"interval_us", Int8, func(r *catalogRow) any { return nullUnless(!r.isFunction, r.Interval.Microseconds()) }},
	{"look_us", Int8, func(r *catalogRow) any { return nullUnless(r.describesCatalog(), r.LastFetchTime.Microseconds()) }},
	{"functions", Int4, (*catalogRow).functionCount},
	{"looks", Int8, func(r *catalogRow) any { return nullUnless(!r.isFunction, int64(r.FetchCount)) }},
}

// showCatalog is SHOW CATALOG. It has a row for each database whose catalog Fencepost has tried to read. After each such row comes a row
// for each function or other code in that database that may change session state.
func showCatalog(x *Request) *Table {
	var rows []catalogRow
	for _, s := range x.Process.Catalogs().Statuses(time.Now()) {
		rows = append(rows, catalogRow{Status: s})
		for _, f := range s.Catalog.StatefulCode() {
			rows = append(rows, catalogRow{Status: s, isFunction: true, function: f})
		}
	}
	return catalogColumns.BuildTable(rows)
}

// describesCatalog reports whether the row is that of a database whose catalog has been read.
func (r *catalogRow) describesCatalog() bool { return !r.isFunction && r.Catalog != nil }

func (r *catalogRow) server() any {
	if r.Standby {
		return "standby"
	}
	return "primary"
}

func (r *catalogRow) lastError() any {
	if r.isFunction || r.Err == nil {
		return null{}
	}
	return strings.ToValidUTF8(r.Err.Error(), "?") // The text is in the encoding of the client that lent the connection.
}

func (r *catalogRow) functionCount() any {
	if !r.describesCatalog() {
		return null{}
	}
	return r.Catalog.UserFunctionCount()
}

func catalogState(s catalogcache.Status) string {
	switch {
	case s.IsCurrent:
		return "known"
	case s.Catalog == nil:
		return "unknown"
	}
	return "outdated"
}
