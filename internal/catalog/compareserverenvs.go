package catalog

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/ownsql"
)

// ServerEnv is a server's environment: the defaults, collations and clock, which can change the result of a read although replication does
// not copy them. A standby may serve a read in place of the primary only if their environments match. A part that is unknown for either
// server counts as matching.
type ServerEnv struct {
	defaultsDigest, collationsDigest string // "" if unknown
	clock                            clockReading
}

// DefaultsDiffer reports whether two servers differ in a setting that can change a result, such as search_path.
func (s *ServerEnv) DefaultsDiffer(other *ServerEnv) bool {
	return differIfKnown(s.defaultsDigest, other.defaultsDigest)
}

// CollationsDiffer reports whether two servers may sort texts differently.
func (s *ServerEnv) CollationsDiffer(other *ServerEnv) bool {
	return differIfKnown(s.collationsDigest, other.collationsDigest)
}

// ClocksDiffer reports whether the clocks of two servers are certainly more than maxClockSkew apart.
func (s *ServerEnv) ClocksDiffer(other *ServerEnv) bool {
	return s.clock.minSkew(&other.clock) > maxClockSkew
}

// isUnchangedIn reports whether the defaults and the clock in s, the environment at a login, still match those that a later query on the
// same connection has found. Collations are not compared (see collationsQuery).
func (s *ServerEnv) isUnchangedIn(now *ServerEnv) bool {
	return now.defaultsDigest == s.defaultsDigest && now.clock.minSkew(&s.clock) <= maxClockDrift
}

func differIfKnown(a, b string) bool { return a != b && a != "" && b != "" }

const (
	// maxClockSkew is how far the clocks of two servers may be apart. It is far more than the error that NTP leaves.
	maxClockSkew = time.Second
	// maxClockDrift is how far a server's clock may move against Fencepost's before a login's reading is out of date. Two readings
	// that are off by this much stay well within maxClockSkew.
	maxClockDrift = maxClockSkew / 4
)

// RoundTrip says when a query was sent and answered, by Fencepost's clock.
type RoundTrip struct{ Sent, Answered time.Time }

// clockReading is the time that a server's clock showed at some moment of a round trip. The zero value means unknown.
type clockReading struct {
	RoundTrip
	serverTime time.Time
}

func parseClockReading(microseconds []byte, trip RoundTrip) clockReading {
	n, err := strconv.ParseInt(string(microseconds), 10, 64)
	if err != nil {
		return clockReading{}
	}
	return clockReading{trip, time.UnixMicro(n)}
}

// minSkew returns the part of the difference between two readings that the time elapsed between them cannot explain. So neither a slow
// network nor a wrong time of day on Fencepost's machine counts as skew. It returns 0 if either reading is unknown.
func (c *clockReading) minSkew(other *clockReading) time.Duration {
	if c.serverTime.IsZero() || other.serverTime.IsZero() {
		return 0
	}
	difference := c.serverTime.Sub(other.serverTime)
	leastElapsed := c.Sent.Sub(other.Answered)
	mostElapsed := c.Answered.Sub(other.Sent)
	return max(0, difference-mostElapsed, leastElapsed-difference)
}

// comparedDefaults are the built-in settings whose default can change the result of a read. TimeZone, DateStyle and the other parameters
// that are always tracked are missing, because each connection is given the client's values.
var comparedDefaults = []string{
	"array_nulls", "bytea_output", "default_text_search_config", "extra_float_digits", "gin_fuzzy_search_limit", "intervalstyle",
	"lc_monetary", "lc_numeric", "lc_time", "quote_all_identifiers", "row_security", "search_path", "timezone_abbreviations",
	"transform_null_equals", "xmlbinary", "xmloption",
}

// extensionDefaults are the settings of standbySafeExtensions whose default can change the result of a read. Each Value is the default that
// is built into the extension's library.
var extensionDefaults = []ownsql.Setting{
	{Name: "pg_trgm.similarity_threshold", Value: "0.3"},
	{Name: "pg_trgm.word_similarity_threshold", Value: "0.6"},
	{Name: "pg_trgm.strict_word_similarity_threshold", Value: "0.5"},
	{Name: "hnsw.ef_search", Value: "40"},
	{Name: "hnsw.iterative_scan", Value: "off"},
	{Name: "ivfflat.probes", Value: "1"},
	{Name: "ivfflat.iterative_scan", Value: "off"},
}

// serverEnvQuery returns the server's time, a hash of the defaults of comparedDefaults, and a column with the default of each of
// extensionDefaults. The session's own settings do not affect the result.
var serverEnvQuery = buildServerEnvQuery()

func buildServerEnvQuery() string {
	var builtIn, ofExtensions []string
	for _, name := range comparedDefaults {
		builtIn = append(builtIn, settingDefaultSQL(name))
	}
	for _, s := range extensionDefaults {
		ofExtensions = append(ofExtensions, `CASE WHEN current_setting('`+s.Name+`', true) IS NOT NULL THEN `+settingDefaultSQL(s.Name)+` END`)
	}
	return `SELECT 'reads', true, (date_part('epoch', current_timestamp) * 1000000)::int8,` +
		` hashtextextended(concat(ARRAY[` + strings.Join(builtIn, ", ") + `]), 0), ` + strings.Join(ofExtensions, ", ") + `;` +
		ownsql.SetSafeSearchPath + `;`
}

// settingDefaultSQL returns a SQL expression that resets a setting until the transaction ends, and yields its default. That is much cheaper
// than reading pg_settings. For search_path, the expression undoes ownsql.SetSafeSearchPath.
func settingDefaultSQL(name string) string { return `set_config('` + name + `', NULL, true)` }

// changedExtensionDefaults lists the values that differ from the built-in defaults in extensionDefaults. It ignores missing settings and
// differences in spelling, because the result must not change when the session loads an extension's library. Loading gives a missing
// setting its built-in default, and may change how a value is spelled.
func changedExtensionDefaults(values [][]byte) string {
	var changed strings.Builder
	for i, s := range extensionDefaults {
		if value := normalizeSettingValue(string(values[i])); value != "" && value != s.Value {
			fmt.Fprintf(&changed, " %s=%q", s.Name, value)
		}
	}
	return changed.String()
}

// normalizeSettingValue writes a number with at most six significant digits, as the server does, and anything else in lower case.
func normalizeSettingValue(value string) string {
	if number, err := strconv.ParseFloat(value, 64); err == nil {
		return strconv.FormatFloat(number, 'g', 6, 64)
	}
	return strings.ToLower(value)
}

// collationsQuery returns a hash of the versions of libc and ICU, which it takes from one collation of each provider. Not every libc has a
// version, so the hash also covers how the database sorts a sample. A server process keeps the libraries that it has loaded, so
// RecheckQuery does not repeat this query.
var collationsQuery = `SELECT 'collations', hashtextextended(concat(ARRAY[` + collationVersionSQL("c") + `, ` + collationVersionSQL("i") + `],` +
	` ARRAY(SELECT unnest('{1-1,11,a,A,B,"a b",aa,_b}'::text[]) ORDER BY 1)), 0);`

func collationVersionSQL(provider string) string {
	return `pg_collation_actual_version((SELECT oid FROM pg_collation WHERE collprovider = '` + provider + `'` +
		` AND collversion IS NOT NULL ORDER BY oid LIMIT 1))`
}
