package catalog

import (
	"cmp"
	"fmt"
	"strings"

	"fencepost/internal/state"
)

// firstUserOID is PostgreSQL's FirstNormalObjectId. All objects with a lower OID were created by initdb.
const firstUserOID = 16384

// The queries in this file lock only system catalogs, and need no privilege. They have no joins, so that no planner setting makes them
// slow. They have no backslashes either. The statements of one Query message form one transaction, which ends with the message whether it
// fails or not.

// fetchPrologue begins each query, and overrides the session's settings for the transaction. Most of the settings are set in one statement,
// because an audit log has a line for each statement.
const fetchPrologue = `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY /* fencepost: catalog */;SET LOCAL statement_timeout = 0;` +
	`SET LOCAL lock_timeout = '1s';SET LOCAL search_path = pg_catalog, pg_temp;SET LOCAL jit = off;` +
	`SELECT '-', set_config('max_parallel_workers_per_gather', '0', true), set_config('enable_indexscan', 'on', true), ` +
	`set_config('enable_seqscan', 'on', true), set_config('enable_hashagg', 'on', true), set_config('enable_sort', 'off', true), ` +
	`set_config('work_mem', '32MB', true), set_config('client_min_messages', 'warning', true), ` +
	`CASE WHEN current_setting('transaction_timeout', true) <> '0' THEN set_config('transaction_timeout', '0', true) END;`

// pooledPrologue follows fetchPrologue on a pooled connection. It makes the query fail rather than wait for a lock, since a client may be
// waiting for the connection. It also resets the role, because the last client's role may lack a privilege that the login has.
const pooledPrologue = `SET LOCAL lock_timeout = '1ms';SET LOCAL role TO DEFAULT;`

// fetchEpilogue ends each query. Its row shows that the response is complete, and has the time that the server took, in microseconds.
const fetchEpilogue = `SELECT 'Z', (1e6 * date_part('epoch', clock_timestamp() - statement_timestamp()))::int8`

// The kinds of rows. The first column of each row has its kind.
const (
	rowPrologue        = '-'
	rowServerInfo      = 'F'
	rowChecksum        = 'H'
	rowSection         = 'C'
	rowEnd             = 'Z'
	rowSchema          = 'N'
	rowLanguage        = 'L'
	rowExtension       = 'E'
	rowExtensionMember = 'M'
	rowBuiltin         = 'B'
	rowSetting         = 'G'
	rowFunction        = 'P'
	rowRelation        = 'R'
	rowType            = 'T'
	rowColumn          = 'A'
	rowOperator        = 'O'
	rowAggregate       = 'U'
	rowRange           = 'W'
	rowCastOrOpClass   = 'Y'
	rowEventTrigger    = 'V'
	rowInherits        = 'I'
	rowForeignKey      = 'K'
	rowForeignTable    = 'D'
	rowFDW             = 'Q'
	rowIdentityColumn  = 'J'
	rowCachedSequence  = 'S'
	rowCode            = 'X'
	rowIndexType       = 'm'
	rowSystemView      = 'v'
	// These rows are fetched only with FetchOptions.ForStandbyReads.
	rowSystemRelation   = 's'
	rowBuiltinOperator  = 'o'
	rowImmutableBuiltin = 'b'
)

// The kinds of code, in the second column of a rowCode.
const (
	codeFunctionSource   = 'f'
	codeAtomicBody       = 'b'
	codeArgumentDefaults = 'a'
	codeDefault          = 'd'
	codeCheck            = 'c'
	codeDomainCheck      = 'm'
	codeTypeDefault      = 'y'
	codeIndex            = 'i'
	codePolicy           = 'p'
	codePolicyCheck      = 'w'
	codeRule             = 'r'
	codeTrigger          = 't'
	codePartitionKey     = 'k'
	codeStatistics       = 's'
)

// codeTextColumn is the index of the last column of a rowCode, which has the text. Columns 1 to 6 have the kind of code, its OID, xmin,
// owner, detail and name.
const codeTextColumn = 7

const serverInfoQuery = `SELECT 'F', current_setting('server_version_num'), ` + loginSettingsDigestSQL +
	`, (1e6 * date_part('epoch', pg_postmaster_start_time()))::int8, ` + state.LatestWriterSQL + `;`

// commonRowsQuery returns the rows that belong to no catalogSection, such as languages, extensions, built-in functions and settings.
var commonRowsQuery = `SELECT 'L', oid, ` + escapedSQL(`lanname`) + ` FROM pg_language;` +
	`SELECT 'E', oid, ` + escapedSQL(`extname`) + ` FROM pg_extension;` +
	`SELECT 'm' FROM pg_am WHERE oid >= '16384';` +
	`SELECT 'B', oid, proname, CASE prolang WHEN 12 THEN prosrc END FROM pg_proc WHERE oid < 16384 AND provolatile <> 'i';` +
	`SELECT 'G', ` + escapedSQL(`name`) + `, context = 'user' FROM pg_show_all_settings() WHERE context = 'user' OR strpos(name, '.') > 0;` +
	`SELECT 'v', oid, relname FROM pg_class WHERE relname = ANY (` + sqlArrayLiteral(mentionedSystemViews) + `) AND relnamespace = 11;` +
	`SELECT 'R', oid, relname, relnamespace, relkind, false FROM pg_class WHERE relname = 'pg_settings' AND relnamespace = 11;`

// standbySafetyRowsQuery returns the further rows about built-in objects that only a ReadClassifier needs.
const standbySafetyRowsQuery = `SELECT 's', relname, oid FROM pg_class WHERE oid < 16384 AND relnamespace = 11 AND relkind IN ('r', 'v');` +
	`SELECT DISTINCT 'o', oprname FROM pg_operator WHERE oid < 16384;` +
	`SELECT 'b', oid, proname, CASE prolang WHEN 12 THEN prosrc END FROM pg_proc WHERE oid < 16384 AND provolatile = 'i'` +
	` AND (proname LIKE 'pg!_%' ESCAPE '!' OR proname LIKE '%!_version' ESCAPE '!');`

// escapedSQL wraps a SQL expression of a text type, so that it yields the bytes that the server stores. The bytes are escaped to ASCII,
// whatever the encodings of server and client are. resultRow.unescaped reverses the escaping.
func escapedSQL(text string) string { return `encode(convert_to(` + text + `, 'SQL_ASCII'), 'escape')` }

// checksumQuery returns SQL that selects the ID and the checksum of each selected chunk that has rows.
func checksumQuery(selected chunkSelection, o FetchOptions) string {
	var queries []string
	for i, s := range o.sections() {
		if len(selected[i]) > 0 {
			queries = append(queries, fmt.Sprintf(`SELECT %d, %s, %s FROM %s`, chunkIDOf(i, 0), s.key, s.hashSQL, s.from+selected[i].sqlCondition(s.key)))
		}
	}
	if queries == nil {
		return ""
	}
	return completeStatement(fmt.Sprintf(`SELECT 'H', section + (key::int8 >> %d), sum(hash) FROM (%s) AS hashes(section, key, hash) GROUP BY 2`,
		oidRangeBits, strings.Join(queries, ` UNION ALL `)))
}

// rowsQuery returns SQL that selects the catalog rows of the selected chunks, and those that belong to no chunk (commonRowsQuery). omitted
// lists, for each section, the versions of code whose text is cached and so is not fetched again.
func rowsQuery(selected chunkSelection, omitted map[int][]string, o FetchOptions) string {
	var sql strings.Builder
	sql.WriteString(commonRowsQuery)
	if o.ForStandbyReads {
		sql.WriteString(standbySafetyRowsQuery)
	}
	// The statistics of system catalogs are often out of date after much DDL. They could make the planner scan a whole table for each row,
	// where an index lookup would do.
	sql.WriteString(`SET LOCAL enable_seqscan = off;`)
	for i, s := range o.sections() {
		if len(selected[i]) == 0 {
			continue
		}
		fmt.Fprintf(&sql, `SELECT 'C', %d;`, i)
		for _, q := range s.rowQueries {
			key, from := q.keyAndFrom(s, selected[i])
			sql.WriteString(completeStatement(fmt.Sprintf(`SELECT '%c', %s, %s FROM %s`, q.kind, key, q.columns, from)))
		}
		for _, q := range s.codeQueries {
			key, from := q.keyAndFrom(s, selected[i])
			sql.WriteString(codeQuery(q, key, from, omitted[i], o.maxTextBytes(q.kind)))
		}
	}
	return sql.String()
}

// keyAndFrom returns the key column of a query, and the SQL after its FROM, restricted to the selected OID ranges.
func (o rowSourceSQL) keyAndFrom(s catalogSection, selected oidSpans) (key, from string) {
	key = cmp.Or(o.key, s.key)
	from = cmp.Or(o.from, s.from) + selected.sqlCondition(key)
	if o.condition != "" {
		from += ` AND ` + o.condition
	}
	return key, from
}

// codeQuery returns SQL that selects rows of the kind rowCode. A row's text is NULL if its version is in omitted, or if it is longer than
// maxTextBytes. OFFSET 0 keeps the server from computing the text twice.
func codeQuery(q codeSelect, key, from string, omitted []string, maxTextBytes int64) string {
	text := `coalesce((` + q.text + `)::text, '')`
	if len(omitted) > 0 {
		text = fmt.Sprintf(`CASE WHEN concat_ws('.', %d, %s, xmin) NOT IN (SELECT unnest('{%s}'::text[])) THEN %s END`,
			q.kind, key, strings.Join(omitted, ","), text)
	}
	name := `''`
	if q.name != "" {
		name = escapedSQL(q.name)
	}
	columns := strings.Join([]string{key, `xmin`, q.owner, cmp.Or(q.detail, `''`), name, text}, `, `)
	return completeStatement(fmt.Sprintf(`SELECT 'X', '%c', key, version, owner, detail, name, CASE WHEN octet_length(body) <= %d THEN %s END`+
		` FROM (SELECT %s FROM %s OFFSET 0) AS codes(key, version, owner, detail, name, body)`, q.kind, maxTextBytes, escapedSQL(`body`), columns, from))
}

// completeStatement gives a SELECT the WITH clause that it needs, and a semicolon.
func completeStatement(query string) string {
	if strings.Contains(query, notTempSchema) || strings.Contains(query, notTempRelation) {
		query = tempObjectsCTE + query
	}
	return query + `;`
}

// IsFetchQuery reports whether sql is one of the queries that Fetch sends. A fake server can answer it with EmptyDatabaseRows.
func IsFetchQuery(sql string) bool { return strings.HasPrefix(sql, fetchPrologue) }

// EmptyDatabaseRows returns rows that answer any query of Fetch for a database that has no objects.
func EmptyDatabaseRows() [][][]byte {
	return [][][]byte{{{rowServerInfo}, {'1'}, {'0'}}, {{rowEnd}, {'0'}}}
}
