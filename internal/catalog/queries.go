package catalog

import "strings"

// firstUserOID is FirstNormalObjectId: initdb has made all below it.
const firstUserOID = 16384

// The queries take locks on catalogs alone, and need no privilege. They have no joins, so that no setting of the planner makes them slow,
// and no backslashes. The statements of one Query are one transaction, which ends with it whether it fails or not.

// prologue takes the connection's settings out of play.
const prologue = `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY /* fencepost: catalog */;SET LOCAL statement_timeout = 0;` +
	`SET LOCAL lock_timeout = '1s';SET LOCAL search_path = pg_catalog, pg_temp;SET LOCAL jit = off;SET LOCAL max_parallel_workers_per_gather = 0;` +
	`SET LOCAL work_mem = '32MB';SET LOCAL client_min_messages = warning;` +
	`SELECT '-', set_config('transaction_timeout', '0', true) WHERE current_setting('transaction_timeout', true) <> '0';`

// epilogue shows that the answer is whole, and has the microseconds that it took the server.
const epilogue = `SELECT 'Z', (1e6 * date_part('epoch', clock_timestamp() - statement_timestamp()))::int8`

// The kinds of rows, which their first column has.
const (
	rowFingerprint = 'F'
	rowEnd         = 'Z'
	rowSchema      = 'N'
	rowLanguage    = 'L'
	rowExtension   = 'E'
	rowMember      = 'M'
	rowBuiltin     = 'B'
	rowSetting     = 'G'
	rowFunction    = 'P'
	rowRelation    = 'R'
	rowType        = 'T'
	rowColumn      = 'A'
	rowOperator    = 'O'
	rowAggregate   = 'U'
	rowRange       = 'W'
	rowAnywhere    = 'Y'
	rowEvent       = 'V'
	rowChild       = 'I'
	rowForeignKey  = 'K'
	rowForeign     = 'D'
	rowCached      = 'S'
	rowCode        = 'X'
	// Only in a look for reads:
	rowUnlogged  = 'u'
	rowSystem    = 's'
	rowSign      = 'o'
	rowImmutable = 'b'
	rowMachinery = 'm'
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

const (
	lastingSchema   = ` NOT IN (SELECT oid FROM pg_namespace WHERE starts_with(nspname, 'pg_temp_') OR starts_with(nspname, 'pg_toast'))`
	lastingRelation = ` NOT IN (SELECT oid FROM temporary)`
	withTemporary   = `WITH temporary AS MATERIALIZED (SELECT oid FROM pg_class WHERE oid >= 16384 AND relpersistence = 't') `

	schemas     = `pg_namespace WHERE NOT starts_with(nspname, 'pg_temp_') AND NOT starts_with(nspname, 'pg_toast')`
	functions   = `pg_proc AS p WHERE oid >= 16384 AND pronamespace` + lastingSchema
	relations   = `pg_class WHERE oid >= 16384 AND relpersistence <> 't' AND relkind NOT IN ('i', 'I', 't')`
	types       = `pg_type WHERE oid >= 16384 AND typnamespace` + lastingSchema
	operators   = `pg_operator WHERE oid >= 16384 AND oprnamespace` + lastingSchema
	constraints = `pg_constraint WHERE oid >= 16384 AND contype IN ('c', 'f') AND connamespace` + lastingSchema
	columnCodes = `pg_attrdef WHERE adrelid` + lastingRelation
	indexes     = `pg_index WHERE (indexprs IS NOT NULL OR indpred IS NOT NULL) AND indrelid` + lastingRelation
	policies    = `pg_policy WHERE polrelid` + lastingRelation
	rules       = `pg_rewrite WHERE oid >= 16384 AND ev_enabled <> 'D' AND ev_class` + lastingRelation
	triggers    = `pg_trigger WHERE (tgfoid >= 16384 OR tgqual IS NOT NULL) AND tgenabled <> 'D' AND tgrelid` + lastingRelation
	statistics  = `pg_statistic_ext AS s WHERE stxrelid` + lastingRelation
	children    = `pg_inherits WHERE inhrelid` + lastingRelation
	members     = `pg_depend WHERE refclassid = 3079 AND classid = 1255 AND deptype = 'e'`
	cached      = `pg_sequence WHERE seqcache > 1 AND seqrelid` + lastingRelation
	unlogged    = `pg_class WHERE oid >= 16384 AND relpersistence = 'u' AND relkind NOT IN ('i', 'I', 't')`
	events      = `pg_event_trigger WHERE evtenabled <> 'D'`
)

// fingerprint changes with all that contents returns. A row's xmin stands for its contents: VACUUM leaves it. That of pg_class changes
// with every TRUNCATE, so its columns count instead. pg_attribute is too large: pg_depend has the columns of users' types, and an
// identity column comes with a sequence.
var fingerprint, readsFingerprint = fingerprintWith(false), fingerprintWith(true)

func fingerprintWith(forReads bool) string {
	sums := []string{`current_setting('server_version_num')`}
	sum := func(of, from string) { sums = append(sums, `(SELECT coalesce(sum(`+of+`), 0) FROM `+from+`)`) }
	for _, from := range []string{schemas, types, operators, constraints, columnCodes, policies, rules, triggers, statistics, events,
		`pg_cast WHERE oid >= 16384`, `pg_amproc WHERE oid >= 16384`, `pg_amop WHERE oid >= 16384`, `pg_foreign_data_wrapper`} {
		sum(`hashoidextended(oid, xmin::text::int8)`, from)
	}
	sum(`hashoidextended(oid, xmin::text::int8 + 4294967296 * pg_column_size(prosrc))`, functions)
	if forReads {
		sum(`hashnameextended(relname, 4 * oid::int8 + 2 * (relpersistence = 'u')::int + relrowsecurity::int)`, relations)
	} else {
		sum(`hashnameextended(relname, 2 * oid::int8 + relrowsecurity::int)`, relations)
	}
	sum(`hashoidextended(indexrelid, 0)`, indexes)
	sum(`hashoidextended(inhrelid, inhparent::int8)`, children)
	sum(`hashoidextended(objid, refobjid::int8)`, members)
	sum(`hashoidextended(objid, refobjid::int8)`, `pg_depend WHERE refclassid = 1247 AND refobjid >= 16384 AND classid = 1259 AND objid`+lastingRelation)
	sum(`seqrelid::int8`, cached)
	return withTemporary + `SELECT 'F', concat_ws(' ', ` + strings.Join(sums, ", ") + `), ` + loginSettings + `;`
}

// readsContents is what a look for reads asks beside the contents.
const readsContents = `SELECT 'u', oid FROM ` + unlogged + `;` +
	`SELECT 's', relname FROM pg_class WHERE oid < 16384 AND relnamespace = 11 AND relkind IN ('r', 'v');` +
	`SELECT DISTINCT 'o', oprname FROM pg_operator WHERE oid < 16384;` +
	`SELECT 'b', oid, proname, CASE prolang WHEN 12 THEN prosrc END FROM pg_proc WHERE oid < 16384 AND provolatile = 'i' AND proname ~ '^pg_|_version$';` +
	`SELECT 'm', castsource, casttarget, castfunc, 0::oid FROM pg_cast WHERE oid >= 16384` +
	` UNION SELECT 'm', amproclefttype, amprocrighttype, amproc::oid, 0 FROM pg_amproc WHERE oid >= 16384` +
	` UNION SELECT 'm', amoplefttype, amoprighttype, 0, amopopr FROM pg_amop WHERE oid >= 16384;`

// raw is a text as the server keeps it, in ASCII whatever the encodings are.
func raw(text string) string { return `encode(convert_to(` + text + `, 'SQL_ASCII'), 'escape')` }

// contents asks for all that Build needs. Code that one of some transactions wrote is left out: an earlier look has seen all that they did.
func contents(versions string) string {
	codes := strings.Join([]string{
		`SELECT 'f' AS kind, oid, xmin, oid AS owner, '' AS detail, ''::name AS name, prosrc AS a, '' AS b FROM ` + functions + ` AND prolang NOT IN (12, 13)`,
		`SELECT 'b', oid, xmin, oid, '', '', to_jsonb(p) ->> 'prosqlbody', '' FROM ` + functions + ` AND prolang = 14 AND prosrc = ''`,
		`SELECT 'a', oid, xmin, oid, '', '', proargdefaults::text, '' FROM ` + functions + ` AND proargdefaults IS NOT NULL`,
		`SELECT 'd', oid, xmin, adrelid, adnum::text, '', adbin::text, '' FROM ` + columnCodes,
		`SELECT CASE conrelid WHEN 0 THEN 'm' ELSE 'c' END, oid, xmin, greatest(conrelid, contypid), '', conname, conbin::text, '' FROM ` + constraints + ` AND contype = 'c'`,
		`SELECT 'y', oid, xmin, oid, '', '', typdefaultbin::text, '' FROM ` + types + ` AND typdefaultbin IS NOT NULL`,
		`SELECT 'i', indexrelid, xmin, indrelid, '', '', indexprs::text, indpred::text FROM ` + indexes,
		`SELECT 'p', oid, xmin, polrelid, polcmd::text, polname, polqual::text, '' FROM ` + policies,
		`SELECT 'w', oid, xmin, polrelid, polcmd::text, polname, polwithcheck::text, '' FROM ` + policies,
		`SELECT 'r', oid, xmin, ev_class, ev_type::text, rulename, ev_qual::text, ev_action::text FROM ` + rules,
		`SELECT 't', oid, xmin, tgrelid, concat(tgtype, ' ', tgfoid), tgname, tgqual::text, '' FROM ` + triggers,
		`SELECT 'k', partrelid, xmin, partrelid, '', '', partexprs::text, '' FROM pg_partitioned_table WHERE partexprs IS NOT NULL`,
		`SELECT 's', oid, xmin, stxrelid, '', stxname, to_jsonb(s) ->> 'stxexprs', '' FROM ` + statistics,
	}, ` UNION ALL `)
	return strings.Join([]string{
		`SELECT 'N', oid, ` + raw(`nspname`) + ` FROM ` + schemas,
		`SELECT 'L', oid, ` + raw(`lanname`) + ` FROM pg_language`,
		`SELECT 'E', oid, ` + raw(`extname`) + ` FROM pg_extension`,
		`SELECT 'M', objid, refobjid FROM ` + members,
		`SELECT 'B', oid, proname, CASE prolang WHEN 12 THEN prosrc END FROM pg_proc WHERE oid < 16384 AND provolatile <> 'i'`,
		`SELECT 'G', ` + raw(`name`) + `, context = 'user' FROM pg_settings WHERE context = 'user' OR strpos(name, '.') > 0`,
		`SELECT 'P', oid, ` + raw(`proname`) + `, pronamespace, prolang, CASE prokind WHEN 'a' THEN 'v' ELSE provolatile END, pronargs > 0 AND pronargs - pronargdefaults <= 1,` +
			` concat_ws(' ', proargtypes, prorettype, array_to_string(proallargtypes, ' ')),` +
			` CASE WHEN prolang IN (12, 13) THEN ` + raw(`prosrc`) + ` END, pg_column_size(prosrc) FROM ` + functions,
		`SELECT 'R', oid, ` + raw(`relname`) + `, relnamespace, relkind, relrowsecurity FROM ` + relations,
		`SELECT 'R', oid, relname, relnamespace, relkind, false FROM pg_class WHERE relname = 'pg_settings' AND relnamespace = 11`,
		`SELECT 'T', oid, ` + raw(`typname`) + `, typnamespace, typrelid, concat(typbasetype, ' ', typelem) FROM ` + types,
		`SELECT 'A', attrelid, attnum, atttypid, attidentity, attgenerated FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0` +
			` AND (atttypid >= 16384 OR attidentity <> '' OR attgenerated <> '')`,
		`SELECT 'O', oid, oprname, oprcode::oid, concat(oprcom, ' ', oprnegate), concat(oprrest::oid, ' ', oprjoin::oid) FROM ` + operators,
		`SELECT 'U', aggfnoid::oid, concat_ws(' ', aggtransfn::oid, aggfinalfn::oid, aggcombinefn::oid, aggserialfn::oid, aggdeserialfn::oid, aggmtransfn::oid,` +
			` aggminvtransfn::oid, aggmfinalfn::oid), concat(aggtranstype, ' ', aggmtranstype) FROM pg_aggregate WHERE aggfnoid::oid >= 16384`,
		`SELECT 'W', rngtypid, concat(rngcanonical::oid, ' ', rngsubdiff::oid), rngsubtype, to_jsonb(r) ->> 'rngmultitypid' FROM pg_range AS r WHERE rngtypid >= 16384`,
		`SELECT 'Y', 'a cast', castfunc, 0::oid FROM pg_cast WHERE oid >= 16384 UNION SELECT 'Y', 'an operator class', amproc::oid, 0 FROM pg_amproc WHERE oid >= 16384` +
			` UNION SELECT 'Y', 'an operator class', 0, amopopr FROM pg_amop WHERE oid >= 16384`,
		`SELECT 'V', ` + raw(`evtname`) + `, evtfoid, evtevent = 'login' FROM ` + events,
		withTemporary + `SELECT 'I', inhrelid, inhparent FROM ` + children,
		`SELECT 'K', conrelid, confrelid, confupdtype, confdeltype FROM ` + constraints + ` AND contype = 'f'`,
		`SELECT 'D', ftrelid, (SELECT fdwhandler FROM pg_foreign_data_wrapper WHERE oid = (SELECT srvfdw FROM pg_foreign_server WHERE oid = ftserver)) FROM pg_foreign_table`,
		withTemporary + `SELECT 'S' FROM ` + cached + ` LIMIT 1`,
		withTemporary + `SELECT 'X', kind, oid, xmin, owner, detail, ` + raw(`name`) + `, CASE WHEN xmin::text NOT IN (SELECT unnest('{` + versions + `}'::text[]))` +
			` THEN ` + raw(`concat(a, ' ', b)`) + ` END FROM (` + codes + `) AS codes`,
	}, ";") + ";"
}

// IsLook reports whether sql is one of a Look's. Empty answers it for a database with nothing in it.
func IsLook(sql string) bool { return strings.HasPrefix(sql, prologue) }

// Empty are the rows that answer any query of a Look in a database that has no objects.
func Empty() [][][]byte { return [][][]byte{{{rowFingerprint}, {'0'}, {'0'}}, {{rowEnd}, {'0'}}} }
