package catalog

// catalogSection is the part of one system catalog that a Catalog depends on. It is divided into chunks by ranges of its key, and hashes of
// the rows show which chunks must be fetched again. So whenever the results of its queries change for a key, the hash of a row with that
// key must change too.
type catalogSection struct {
	from        string // a table and a WHERE clause
	key         string // a column with an OID
	hashSQL     string // an expression that hashes one row to an int8
	rowQueries  []rowSelect
	codeQueries []codeSelect
}

// rowSourceSQL says where a query of a catalogSection finds its rows. If from or key is empty, that of the catalogSection applies.
type rowSourceSQL struct {
	from, key string
	condition string // a further condition
}

// rowSelect is a query of a catalogSection. Each result row has the field kind, the row's key and then the given columns.
type rowSelect struct {
	rowSourceSQL
	kind    byte
	columns string
}

// codeSelect is a query of a catalogSection that fetches code, in rows of the kind rowCode. Every field but kind is a piece of SQL, and
// detail and name may be empty.
type codeSelect struct {
	rowSourceSQL
	kind                      byte
	owner, detail, name, text string
}

// OIDs are written in quotes in these queries, because a new server process takes long to find the operator that compares an OID with an
// integer.
const (
	whereUserObject = ` WHERE oid >= '16384'`
	notTempSchema   = ` NOT IN (TABLE temporary_schemas)`
	notTempRelation = ` NOT IN (TABLE temporary_relations)`
	// tempObjectsCTE finds temporary relations through an index of pg_depend, because pg_class has no suitable index.
	tempObjectsCTE = `WITH temporary_schemas AS MATERIALIZED (SELECT oid FROM pg_namespace WHERE nspname >= 'pg_temp_0' AND nspname < 'pg_temp_a'),` +
		` temporary_relations AS MATERIALIZED (SELECT objid FROM pg_depend WHERE refclassid = '2615'` +
		` AND refobjid = ANY (ARRAY(TABLE temporary_schemas)) AND classid = '1259') `

	enabledEventTriggers = `pg_event_trigger WHERE evtenabled <> 'D'`

	// setsFormatsSQL is true for a function whose SET clause changes how values are converted. Such a clause also affects the functions
	// that it calls.
	setsFormatsSQL = `proconfig::text ~* '(timezone|datestyle|intervalstyle|lc_[a-z]+|extra_float_digits|bytea_output)='`

	// xminHashSQL hashes a row's xmin in place of its contents. VACUUM does not change the xmin.
	xminHashSQL = `hashoidextended(oid, xmin::text::int8)`
)

// The default of a serial column is a call of nextval with a constant, which may be cast to a smaller integer. These functions have one
// argument, so a prefix of the node tree identifies such a default. defaultTreeSQL makes the server replace the tree by a short one that
// has the same effect and is equal for all tables. If a later PostgreSQL prints the tree differently, the whole tree is sent.
const (
	nextvalTreePrefix = `{FUNCEXPR :funcid 1574 :funcresulttype 20 :funcretset false :funcvariadic false :funcformat 0 :funccollid 0 :inputcollid 0` +
		` :args ({CONST :consttype 2205 `
	castOfNextval  = ` :funcretset false :funcvariadic false :funcformat 2 :funccollid 0 :inputcollid 0 :args (` + nextvalTreePrefix
	defaultTreeSQL = `CASE WHEN adbin::text ^@ ANY (ARRAY['` + nextvalTreePrefix + `', '{FUNCEXPR :funcid 480 :funcresulttype 23` + castOfNextval +
		`', '{FUNCEXPR :funcid 714 :funcresulttype 21` + castOfNextval + `']) THEN '{FUNCEXPR :funcid 1574}' ELSE adbin::text END`
	// defaultMayRunCode is a condition that excludes the defaults that are constants of built-in types.
	defaultMayRunCode = `CASE WHEN adbin::text ^@ '{CONST :consttype ' THEN split_part(adbin::text, ' ', 3)::oid >= '16384' ELSE true END`
)

var basicSections, standbyReadSections = makeSections(false), makeSections(true)

func (o FetchOptions) sections() []catalogSection {
	if o.ForStandbyReads {
		return standbyReadSections
	}
	return basicSections
}

// makeSections returns the sections in the order in which graphBuilder needs their rows. forReads adds the data that a ReadClassifier
// needs.
func makeSections(forReads bool) []catalogSection {
	// A sequence runs no code, so only a ReadClassifier needs its name.
	ignoredKinds, isUnlogged := `'{i,t,S,I}'`, `false`
	if forReads {
		ignoredKinds, isUnlogged = `'{i,t,I}'`, `(relpersistence = 'u')`
	}
	return []catalogSection{{
		from: `pg_namespace WHERE NOT starts_with(nspname, 'pg_temp_') AND NOT starts_with(nspname, 'pg_toast')`, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{kind: rowSchema, columns: escapedSQL(`nspname`)}},
	}, {
		from: `pg_depend WHERE refclassid = '3079' AND classid = '1255' AND deptype = 'e'`, key: `objid`,
		hashSQL:    `hashoidextended(objid, refobjid::int8)`,
		rowQueries: []rowSelect{{kind: rowExtensionMember, columns: `refobjid`}},
	}, {
		from: `pg_proc AS p` + whereUserObject + ` AND pronamespace` + notTempSchema, key: `oid`,
		hashSQL: `hashoidextended(oid, xmin::text::int8 + 4294967296 * pg_column_size(prosrc))`,
		rowQueries: []rowSelect{{
			kind: rowFunction,
			columns: escapedSQL(`proname`) + `, pronamespace, prolang, CASE prokind WHEN 'a' THEN 'v' ELSE provolatile END,` +
				` pronargs > 0 AND pronargs - pronargdefaults <= 1, concat_ws(' ', proargtypes, prorettype, array_to_string(proallargtypes, ' ')),` +
				` CASE WHEN prolang IN ('12', '13') THEN ` + escapedSQL(`prosrc`) + ` END, ` + setsFormatsSQL,
		}, {
			kind: rowAggregate, rowSourceSQL: rowSourceSQL{from: `pg_aggregate WHERE aggfnoid::oid >= '16384'`, key: `aggfnoid::oid`},
			columns: `concat_ws(' ', aggtransfn::oid, aggfinalfn::oid, aggcombinefn::oid, aggserialfn::oid, aggdeserialfn::oid, aggmtransfn::oid,` +
				` aggminvtransfn::oid, aggmfinalfn::oid), concat(aggtranstype, ' ', aggmtranstype)`,
		}},
		codeQueries: []codeSelect{
			{kind: codeFunctionSource, owner: `oid`, text: `prosrc`, rowSourceSQL: rowSourceSQL{condition: `prolang NOT IN ('12', '13')`}},
			{kind: codeAtomicBody, owner: `oid`, text: `to_jsonb(p) ->> 'prosqlbody'`, rowSourceSQL: rowSourceSQL{condition: `prolang = '14' AND prosrc = ''`}},
			{kind: codeArgumentDefaults, owner: `oid`, text: `proargdefaults`, rowSourceSQL: rowSourceSQL{condition: `proargdefaults IS NOT NULL`}},
		},
	}, {
		from: `pg_foreign_data_wrapper WHERE true`, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{kind: rowFDW, columns: `fdwhandler`}},
	}, {
		// pg_attribute is too large to scan. pg_depend has the columns whose types are not built in.
		from: `pg_depend WHERE refclassid = '1247' AND refobjid >= '16384' AND classid = '1259' AND objsubid <> 0 AND objid` + notTempRelation,
		key:  `objid`, hashSQL: `hashoidextended(objid, refobjid::int8)`,
		rowQueries: []rowSelect{{kind: rowColumn, columns: `refobjid`}},
	}, {
		// The xmin of a pg_class row changes with every TRUNCATE, so the relevant columns are hashed instead.
		from: `pg_class` + whereUserObject + ` AND relkind <> ALL (` + ignoredKinds + `) AND relpersistence <> 't'`, key: `oid`,
		hashSQL: `hashnameextended(relname, hashoidextended(oid, 4 * relnamespace::int8 + 2 * ` + isUnlogged + `::int + relrowsecurity::int))`,
		rowQueries: []rowSelect{{
			kind: rowRelation, columns: escapedSQL(`relname`) + `, relnamespace, relkind, relrowsecurity, reltype, ` + isUnlogged,
		}, {
			kind: rowForeignTable, rowSourceSQL: rowSourceSQL{from: `pg_foreign_table WHERE true`, key: `ftrelid`},
			columns: `(SELECT srvfdw FROM pg_foreign_server WHERE oid = ftserver)`,
		}},
		codeQueries: []codeSelect{{
			kind: codePartitionKey, owner: `partrelid`, text: `partexprs`,
			rowSourceSQL: rowSourceSQL{from: `pg_partitioned_table WHERE partexprs IS NOT NULL AND partrelid` + notTempRelation, key: `partrelid`},
		}},
	}, {
		// The row types of relations are left out. Each has the name of its relation, and is fetched with the relation.
		from: `pg_type` + whereUserObject + ` AND typrelid = '0' AND typnamespace` + notTempSchema, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{
			kind: rowType, columns: escapedSQL(`typname`) + `, typnamespace, typelem, typbasetype`,
		}, {
			kind: rowRange, rowSourceSQL: rowSourceSQL{from: `pg_range AS r WHERE rngtypid >= '16384'`, key: `rngtypid`},
			columns: `concat(rngcanonical::oid, ' ', rngsubdiff::oid), rngsubtype, to_jsonb(r) ->> 'rngmultitypid'`,
		}},
		codeQueries: []codeSelect{{kind: codeTypeDefault, owner: `oid`, text: `typdefaultbin`, rowSourceSQL: rowSourceSQL{condition: `typdefaultbin IS NOT NULL`}}},
	}, {
		from: `pg_operator` + whereUserObject + ` AND oprnamespace` + notTempSchema, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{kind: rowOperator, columns: `oprname, oprcode::oid, concat(oprcom, ' ', oprnegate), concat(oprrest::oid, ' ', oprjoin::oid)`}},
	}, {
		from: `pg_cast` + whereUserObject, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{kind: rowCastOrOpClass, columns: `castsource, casttarget, castfunc, 0, 'a cast'`}},
	}, {
		from: `pg_amproc` + whereUserObject, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{kind: rowCastOrOpClass, columns: `amproclefttype, amprocrighttype, amproc::oid, 0, 'an operator class'`}},
	}, {
		from: `pg_amop` + whereUserObject, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{kind: rowCastOrOpClass, columns: `amoplefttype, amoprighttype, 0, amopopr, 'an operator class'`}},
	}, {
		from: enabledEventTriggers, key: `oid`, hashSQL: xminHashSQL,
		rowQueries: []rowSelect{{kind: rowEventTrigger, columns: escapedSQL(`evtname`) + `, evtfoid, evtevent = 'login'`}},
	}, {
		from: `pg_inherits WHERE inhrelid` + notTempRelation, key: `inhrelid`, hashSQL: `hashoidextended(inhrelid, inhparent::int8)`,
		rowQueries: []rowSelect{{kind: rowInherits, columns: `inhparent`}},
	}, {
		// An identity column is created and dropped together with its sequence, so the sequence's hash covers both.
		from: `pg_sequence WHERE seqrelid` + notTempRelation, key: `seqrelid`, hashSQL: `hashoidextended(seqrelid, seqcache)`,
		rowQueries: []rowSelect{
			{kind: rowCachedSequence, columns: `seqcache`, rowSourceSQL: rowSourceSQL{condition: `seqcache > 1`}},
			{kind: rowIdentityColumn, columns: `refobjid`, rowSourceSQL: rowSourceSQL{key: `objid`,
				from: `pg_depend WHERE classid = '1259' AND objsubid = 0 AND deptype = 'i' AND refobjsubid <> 0 AND objid` + notTempRelation}},
		},
	}, {
		from:       `pg_constraint WHERE contype = ANY ('{c,f}') AND oid >= '16384' AND connamespace` + notTempSchema,
		key:        `oid`,
		hashSQL:    xminHashSQL,
		rowQueries: []rowSelect{{kind: rowForeignKey, columns: `conrelid, confrelid, confupdtype, confdeltype`, rowSourceSQL: rowSourceSQL{condition: `contype = 'f'`}}},
		codeQueries: []codeSelect{
			{kind: codeCheck, owner: `conrelid`, name: `conname`, text: `conbin`, rowSourceSQL: rowSourceSQL{condition: `contype = 'c' AND conrelid <> '0'`}},
			{kind: codeDomainCheck, owner: `contypid`, text: `conbin`, rowSourceSQL: rowSourceSQL{condition: `contype = 'c' AND conrelid = '0'`}},
		},
	}, {
		from: `pg_attrdef WHERE adrelid` + notTempRelation, key: `oid`, hashSQL: xminHashSQL,
		codeQueries: []codeSelect{{
			kind: codeDefault, owner: `adrelid`, text: defaultTreeSQL, rowSourceSQL: rowSourceSQL{condition: defaultMayRunCode},
			detail: `(SELECT attgenerated FROM pg_attribute WHERE attrelid = adrelid AND attnum = adnum)`,
		}},
	}, {
		from: `pg_index WHERE (indexprs IS NOT NULL OR indpred IS NOT NULL) AND indrelid` + notTempRelation, key: `indexrelid`,
		hashSQL:     `hashoidextended(indexrelid, indrelid::int8)`,
		codeQueries: []codeSelect{{kind: codeIndex, owner: `indrelid`, text: `concat(indexprs, ' ', indpred)`}},
	}, {
		from: `pg_policy WHERE polrelid` + notTempRelation, key: `oid`, hashSQL: xminHashSQL,
		codeQueries: []codeSelect{
			{kind: codePolicy, owner: `polrelid`, detail: `polcmd`, name: `polname`, text: `polqual`, rowSourceSQL: rowSourceSQL{condition: `polqual IS NOT NULL`}},
			{
				kind:         codePolicyCheck,
				owner:        `polrelid`,
				detail:       `polcmd`,
				name:         `polname`,
				text:         `polwithcheck`,
				rowSourceSQL: rowSourceSQL{condition: `polwithcheck IS NOT NULL`},
			},
		},
	}, {
		from: `pg_rewrite` + whereUserObject + ` AND ev_enabled <> 'D' AND ev_class` + notTempRelation, key: `oid`, hashSQL: xminHashSQL,
		codeQueries: []codeSelect{{kind: codeRule, owner: `ev_class`, detail: `ev_type`, name: `rulename`, text: `concat(ev_qual, ' ', ev_action)`}},
	}, {
		from: `pg_trigger WHERE (tgfoid >= '16384' OR tgqual IS NOT NULL) AND tgenabled <> 'D' AND tgrelid` + notTempRelation, key: `oid`, hashSQL: xminHashSQL,
		codeQueries: []codeSelect{{kind: codeTrigger, owner: `tgrelid`, detail: `concat(tgtype, ' ', tgfoid)`, name: `tgname`, text: `tgqual`}},
	}, {
		from: `pg_statistic_ext AS s WHERE stxrelid` + notTempRelation, key: `oid`, hashSQL: xminHashSQL,
		codeQueries: []codeSelect{{kind: codeStatistics, owner: `stxrelid`, text: `to_jsonb(s) ->> 'stxexprs'`}},
	}}
}
