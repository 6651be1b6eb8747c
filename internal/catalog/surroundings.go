package catalog

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/ownsql"
)

// Surroundings are what the result of a read depends on, although replication does not copy it. A standby may stand in for the primary
// only if their surroundings are alike. A part that either server has not shown counts as alike.
type Surroundings struct {
	defaults, collations string // They are "" if they are not known.
	clock                clockReading
}

// HasOtherDefaults reports whether two servers differ in a setting that can change a result, such as search_path.
func (s *Surroundings) HasOtherDefaults(other *Surroundings) bool {
	return differIfKnown(s.defaults, other.defaults)
}

// HasOtherCollations reports whether two servers may sort texts differently.
func (s *Surroundings) HasOtherCollations(other *Surroundings) bool {
	return differIfKnown(s.collations, other.collations)
}

// HasOtherClock reports whether the clocks of two servers are certainly more than maxClockSkew apart.
func (s *Surroundings) HasOtherClock(other *Surroundings) bool {
	return s.clock.leastSkew(&other.clock) > maxClockSkew
}

// stillHold reports whether a later check of the same connection has found what its login had.
func (s *Surroundings) stillHold(now *Surroundings) bool {
	return now.defaults == s.defaults && now.clock.leastSkew(&s.clock) <= maxClockDrift
}

func differIfKnown(a, b string) bool { return a != b && a != "" && b != "" }

const (
	// maxClockSkew is far more than NTP leaves.
	maxClockSkew = time.Second
	// maxClockDrift is how far a server's clock may move against Fencepost's before a login's reading is out of date. Two readings
	// that are off by this much stay well within maxClockSkew.
	maxClockDrift = maxClockSkew / 4
)

// RoundTrip says when a query was sent and answered, by Fencepost's clock.
type RoundTrip struct{ Sent, Answered time.Time }

// clockReading is what a server's clock showed at some moment of a round trip. The zero value is not known.
type clockReading struct {
	RoundTrip
	shown time.Time
}

func readClock(microseconds []byte, trip RoundTrip) clockReading {
	n, err := strconv.ParseInt(string(microseconds), 10, 64)
	if err != nil {
		return clockReading{}
	}
	return clockReading{trip, time.UnixMicro(n)}
}

// leastSkew is the part of the difference between two readings that the time between them cannot explain. So neither a slow network nor
// a wrong time of day on Fencepost's machine counts as skew.
func (c *clockReading) leastSkew(other *clockReading) time.Duration {
	if c.shown.IsZero() || other.shown.IsZero() {
		return 0
	}
	difference := c.shown.Sub(other.shown)
	leastElapsed := c.Sent.Sub(other.Answered)
	mostElapsed := c.Answered.Sub(other.Sent)
	return max(0, difference-mostElapsed, leastElapsed-difference)
}

// readDefaults are the built-in settings whose default can change the result of a read. TimeZone, DateStyle and the other parameters
// that are always tracked are missing, because each connection is given the client's values.
var readDefaults = []string{
	"array_nulls", "bytea_output", "default_text_search_config", "extra_float_digits", "gin_fuzzy_search_limit", "intervalstyle",
	"lc_monetary", "lc_numeric", "lc_time", "quote_all_identifiers", "row_security", "search_path", "timezone_abbreviations",
	"transform_null_equals", "xmlbinary", "xmloption",
}

// extensionDefaults lists the same for alikeExtensions, with each library's own value.
var extensionDefaults = []ownsql.Setting{
	{Name: "pg_trgm.similarity_threshold", Value: "0.3"},
	{Name: "pg_trgm.word_similarity_threshold", Value: "0.6"},
	{Name: "pg_trgm.strict_word_similarity_threshold", Value: "0.5"},
	{Name: "hnsw.ef_search", Value: "40"},
	{Name: "hnsw.iterative_scan", Value: "off"},
	{Name: "ivfflat.probes", Value: "1"},
	{Name: "ivfflat.iterative_scan", Value: "off"},
}

// readsPart returns the time, a hash of readDefaults and a column for each of extensionDefaults, whatever the session has set.
var readsPart = buildReadsPart()

func buildReadsPart() string {
	var builtIn, ofExtensions []string
	for _, name := range readDefaults {
		builtIn = append(builtIn, defaultOf(name))
	}
	for _, s := range extensionDefaults {
		ofExtensions = append(ofExtensions, `CASE WHEN current_setting('`+s.Name+`', true) IS NOT NULL THEN `+defaultOf(s.Name)+` END`)
	}
	return `SELECT 'reads', true, (date_part('epoch', current_timestamp) * 1000000)::int8,` +
		` hashtextextended(concat(ARRAY[` + strings.Join(builtIn, ", ") + `]), 0), ` + strings.Join(ofExtensions, ", ") + `;` +
		ownsql.CatalogOnly + `;`
}

// defaultOf resets a setting until the transaction ends, and returns its default. That is much cheaper than reading pg_settings.
// For search_path, it undoes CatalogOnly.
func defaultOf(name string) string { return `set_config('` + name + `', NULL, true)` }

// changedExtensionDefaults lists the values that are not the library's own. The list must not change when the session loads the library,
// which declares the settings and respells their values.
func changedExtensionDefaults(values [][]byte) string {
	var changed strings.Builder
	for i, s := range extensionDefaults {
		if value := usualSpelling(string(values[i])); value != "" && value != s.Value {
			fmt.Fprintf(&changed, " %s=%q", s.Name, value)
		}
	}
	return changed.String()
}

// usualSpelling writes a number with six digits at most, as the server does, and anything else in lower case.
func usualSpelling(value string) string {
	if number, err := strconv.ParseFloat(value, 64); err == nil {
		return strconv.FormatFloat(number, 'g', 6, 64)
	}
	return strings.ToLower(value)
}

// collationsPart returns a hash of the versions of libc and ICU, by one collation of each. Not every libc has a version, so the hash also
// covers how the database sorts a sample. A process keeps its libraries, so this part is never checked again.
var collationsPart = `SELECT 'collations', hashtextextended(concat(ARRAY[` + versionOfProvider("c") + `, ` + versionOfProvider("i") + `],` +
	` ARRAY(SELECT unnest('{1-1,11,a,A,B,"a b",aa,_b}'::text[]) ORDER BY 1)), 0);`

func versionOfProvider(provider string) string {
	return `pg_collation_actual_version((SELECT oid FROM pg_collation WHERE collprovider = '` + provider + `'` +
		` AND collversion IS NOT NULL ORDER BY oid LIMIT 1))`
}
