package catalog

import (
	"cmp"
	"fmt"
	"strings"
)

// firstUserOID is FirstNormalObjectId: initdb has made all below it.
const firstUserOID = 16384

// The queries take locks on catalogs alone, and need no privilege. They have no joins, so that no setting of the planner makes them slow,
// and no backslashes. The statements of one Query are one transaction, which ends with it whether it fails or not.

// prologue takes the connection's settings out of play. Most share one statement, because an audit log has a line for each statement.
const prologue = `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY /* fencepost: catalog */;SET LOCAL statement_timeout = 0;` +
	`SET LOCAL lock_timeout = '1s';SET LOCAL search_path = pg_catalog, pg_temp;SET LOCAL jit = off;` +
	`SELECT '-', set_config('max_parallel_workers_per_gather', '0', true), set_config('enable_indexscan', 'on', true), ` +
	`set_config('enable_seqscan', 'on', true), set_config('enable_hashagg', 'on', true), set_config('enable_sort', 'off', true), ` +
	`set_config('work_mem', '32MB', true), set_config('client_min_messages', 'warning', true), ` +
	`CASE WHEN current_setting('transaction_timeout', true) <> '0' THEN set_config('transaction_timeout', '0', true) END;`

// pooledPrologue follows the prologue on a connection of a pool. It waits for no lock, since a client may wait for the connection. The last
// client's role may lack a privilege that the login has.
const pooledPrologue = `SET LOCAL lock_timeout = '1ms';SET LOCAL role TO DEFAULT;`

// epilogue shows that the answer is whole, and has the microseconds that it took the server.
const epilogue = `SELECT 'Z', (1e6 * date_part('epoch', clock_timestamp() - statement_timestamp()))::int8`

// The kinds of rows, which their first column has.
const (
	rowPrologue   = '-'
	rowSource     = 'F'
	rowChecksum   = 'H'
	rowSection    = 'C'
	rowEnd        = 'Z'
	rowSchema     = 'N'
	rowLanguage   = 'L'
	rowExtension  = 'E'
	rowMember     = 'M'
	rowBuiltin    = 'B'
	rowSetting    = 'G'
	rowFunction   = 'P'
	rowRelation   = 'R'
	rowType       = 'T'
	rowColumn     = 'A'
	rowOperator   = 'O'
	rowAggregate  = 'U'
	rowRange      = 'W'
	rowMachinery  = 'Y'
	rowEvent      = 'V'
	rowChild      = 'I'
	rowForeignKey = 'K'
	rowForeign    = 'D'
	rowWrapper    = 'Q'
	rowIdentity   = 'J'
	rowCached     = 'S'
	rowCode       = 'X'
	rowIndexType  = 'm'
	// Only in a look for reads:
	rowSystem    = 's'
	rowSign      = 'o'
	rowImmutable = 'b'
)

// The kinds of code, in the second column of a rowCode.
const (
	codeSource       = 'f'
	codeAtomic       = 'b'
	codeArguments    = 'a'
	codeDefault      = 'd'
	codeCheck        = 'c'
	codeDomainCheck  = 'm'
	codeTypeDefault  = 'y'
	codeIndex        = 'i'
	codePolicy       = 'p'
	codePolicyCheck  = 'w'
	codeRule         = 'r'
	codeTrigger      = 't'
	codePartitionKey = 'k'
	codeStatistics   = 's'
)

// codeTextColumn is the last one of a rowCode. Before it come the kind of code, its OID, xmin, owner, detail and name.
const codeTextColumn = 7

const sourceQuery = `SELECT 'F', current_setting('server_version_num'), ` + loginSettings +
	`, (1e6 * date_part('epoch', pg_postmaster_start_time()))::int8;`

// commonQuery returns the rows that belong to no section.
var commonQuery = `SELECT 'L', oid, ` + raw(`lanname`) + ` FROM pg_language;` +
	`SELECT 'E', oid, ` + raw(`extname`) + ` FROM pg_extension;` +
	`SELECT 'm' FROM pg_am WHERE oid >= '16384';` +
	`SELECT 'B', oid, proname, CASE prolang WHEN 12 THEN prosrc END FROM pg_proc WHERE oid < 16384 AND provolatile <> 'i';` +
	`SELECT 'G', ` + raw(`name`) + `, context = 'user' FROM pg_show_all_settings() WHERE context = 'user' OR strpos(name, '.') > 0;` +
	`SELECT 'R', oid, relname, relnamespace, relkind, false FROM pg_class WHERE relname = 'pg_settings' AND relnamespace = 11;`

// commonReadsQuery returns those that only a Chooser needs.
const commonReadsQuery = `SELECT 's', relname, oid FROM pg_class WHERE oid < 16384 AND relnamespace = 11 AND relkind IN ('r', 'v');` +
	`SELECT DISTINCT 'o', oprname FROM pg_operator WHERE oid < 16384;` +
	`SELECT 'b', oid, proname, CASE prolang WHEN 12 THEN prosrc END FROM pg_proc WHERE oid < 16384 AND provolatile = 'i'` +
	` AND (proname LIKE 'pg!_%' ESCAPE '!' OR proname LIKE '%!_version' ESCAPE '!');`

// raw is a text as the server keeps it, in ASCII whatever the encodings are.
func raw(text string) string { return `encode(convert_to(` + text + `, 'SQL_ASCII'), 'escape')` }

// checksumQuery returns the ID and the checksum of each selected chunk that has rows.
func checksumQuery(selected selection, o Options) string {
	var queries []string
	for i, s := range o.sections() {
		if len(selected[i]) > 0 {
			queries = append(queries, fmt.Sprintf(`SELECT %d, %s, %s FROM %s`, chunkOf(i, 0), s.key, s.hash, s.from+selected[i].condition(s.key)))
		}
	}
	if queries == nil {
		return ""
	}
	return statementOf(fmt.Sprintf(`SELECT 'H', section + (key::int8 >> %d), sum(hash) FROM (%s) AS hashes(section, key, hash) GROUP BY 2`,
		rangeBits, strings.Join(queries, ` UNION ALL `)))
}

// rowsQuery returns the common rows and those of the selected chunks. omitted is that of a bodyReader.
func rowsQuery(selected selection, omitted map[int][]string, o Options) string {
	var sql strings.Builder
	sql.WriteString(commonQuery)
	if o.ForReads {
		sql.WriteString(commonReadsQuery)
	}
	// The statistics of system catalogs are often out of date after much DDL, and must not turn a lookup for each row into a scan.
	sql.WriteString(`SET LOCAL enable_seqscan = off;`)
	for i, s := range o.sections() {
		if len(selected[i]) == 0 {
			continue
		}
		fmt.Fprintf(&sql, `SELECT 'C', %d;`, i)
		for _, q := range s.rows {
			key, from := q.within(s, selected[i])
			sql.WriteString(statementOf(fmt.Sprintf(`SELECT '%c', %s, %s FROM %s`, q.kind, key, q.columns, from)))
		}
		for _, q := range s.codes {
			key, from := q.within(s, selected[i])
			sql.WriteString(codeQuery(q, key, from, omitted[i], o.maxTextBytes(q.kind)))
		}
	}
	return sql.String()
}

// within returns the key of a query, and what follows its FROM.
func (o origin) within(s section, selected spans) (key, from string) {
	key = cmp.Or(o.key, s.key)
	from = cmp.Or(o.from, s.from) + selected.condition(key)
	if o.only != "" {
		from += ` AND ` + o.only
	}
	return key, from
}

// codeQuery returns NULL for a text that is omitted or too long. OFFSET 0 keeps the server from computing the text twice.
func codeQuery(q codeSelect, key, from string, omitted []string, maxTextBytes int64) string {
	text := `coalesce((` + q.text + `)::text, '')`
	if len(omitted) > 0 {
		text = fmt.Sprintf(`CASE WHEN concat_ws('.', %d, %s, xmin) NOT IN (SELECT unnest('{%s}'::text[])) THEN %s END`,
			q.kind, key, strings.Join(omitted, ","), text)
	}
	name := `''`
	if q.name != "" {
		name = raw(q.name)
	}
	columns := strings.Join([]string{key, `xmin`, q.owner, cmp.Or(q.detail, `''`), name, text}, `, `)
	return statementOf(fmt.Sprintf(`SELECT 'X', '%c', key, version, owner, detail, name, CASE WHEN octet_length(body) <= %d THEN %s END`+
		` FROM (SELECT %s FROM %s OFFSET 0) AS codes(key, version, owner, detail, name, body)`, q.kind, maxTextBytes, raw(`body`), columns, from))
}

// statementOf gives a SELECT the WITH clause that it needs, and a semicolon.
func statementOf(query string) string {
	if strings.Contains(query, lastingSchema) || strings.Contains(query, lastingRelation) {
		query = withTemporary + query
	}
	return query + `;`
}

// IsLook reports whether sql is a query of Read. Empty answers it for a database with nothing in it.
func IsLook(sql string) bool { return strings.HasPrefix(sql, prologue) }

// Empty are the rows that answer any query of Read in a database that has no objects.
func Empty() [][][]byte { return [][][]byte{{{rowSource}, {'1'}, {'0'}}, {{rowEnd}, {'0'}}} }
