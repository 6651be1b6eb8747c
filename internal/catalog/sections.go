package catalog

// section is the part of one system catalog that a Catalog depends on. It is compared and fetched in chunks, by ranges of its key.
// Whatever changes the result of its queries for a key must change the hash of a row with that key.
type section struct {
	from  string // a table and a WHERE clause
	key   string // a column with an OID
	hash  string // of one row, as an int8
	rows  []rowSelect
	codes []codeSelect
}

// origin says where a query of a section finds its rows. from and key are those of the section if they are empty.
type origin struct {
	from, key string
	only      string // a further condition
}

// rowSelect returns rows that have their kind, their key and then these columns.
type rowSelect struct {
	origin
	kind    byte
	columns string
}

// codeSelect returns rows of the kind rowCode. All but kind are SQL, and detail and name may be empty.
type codeSelect struct {
	origin
	kind                      byte
	owner, detail, name, text string
}

// OIDs are in quotes, because a new server process takes long to find the operator that compares an OID with an integer.
const (
	isUsers         = ` WHERE oid >= '16384'`
	lastingSchema   = ` NOT IN (TABLE temporary_schemas)`
	lastingRelation = ` NOT IN (TABLE temporary_relations)`
	// withTemporary finds temporary relations through an index of pg_depend, because pg_class has none for that.
	withTemporary = `WITH temporary_schemas AS MATERIALIZED (SELECT oid FROM pg_namespace WHERE nspname >= 'pg_temp_0' AND nspname < 'pg_temp_a'),` +
		` temporary_relations AS MATERIALIZED (SELECT objid FROM pg_depend WHERE refclassid = '2615'` +
		` AND refobjid = ANY (ARRAY(TABLE temporary_schemas)) AND classid = '1259') `

	events = `pg_event_trigger WHERE evtenabled <> 'D'`

	// setsFormats holds for a function with a SET clause that changes how values are converted, also in the functions that it calls.
	setsFormats = `proconfig::text ~* '(timezone|datestyle|intervalstyle|lc_[a-z]+|extra_float_digits|bytea_output)='`

	// byXmin lets a row's xmin stand for its contents. VACUUM leaves it as it is.
	byXmin = `hashoidextended(oid, xmin::text::int8)`
)

// The default of a serial column is a call of nextval with a constant, which may be cast to a smaller integer. These functions have one
// argument, so the beginning of the tree says all. The server replaces it by a short tree with the same effect, which is equal for all
// tables. A tree that a later PostgreSQL prints in another way is just sent whole.
const (
	nextvalCall = `{FUNCEXPR :funcid 1574 :funcresulttype 20 :funcretset false :funcvariadic false :funcformat 0 :funccollid 0 :inputcollid 0` +
		` :args ({CONST :consttype 2205 `
	castOfNextval = ` :funcretset false :funcvariadic false :funcformat 2 :funccollid 0 :inputcollid 0 :args (` + nextvalCall
	defaultTree   = `CASE WHEN adbin::text ^@ ANY (ARRAY['` + nextvalCall + `', '{FUNCEXPR :funcid 480 :funcresulttype 23` + castOfNextval +
		`', '{FUNCEXPR :funcid 714 :funcresulttype 21` + castOfNextval + `']) THEN '{FUNCEXPR :funcid 1574}' ELSE adbin::text END`
	// defaultMayRunCode leaves out the constants of built-in types.
	defaultMayRunCode = `CASE WHEN adbin::text ^@ '{CONST :consttype ' THEN split_part(adbin::text, ' ', 3)::oid >= '16384' ELSE true END`
)

var plainSections, readsSections = makeSections(false), makeSections(true)

func (o Options) sections() []section {
	if o.ForReads {
		return readsSections
	}
	return plainSections
}

// makeSections returns them in the order in which the builder needs their rows.
func makeSections(forReads bool) []section {
	// A sequence runs no code, so only a Chooser needs its name.
	ignoredKinds, isUnlogged := `'{i,t,S,I}'`, `false`
	if forReads {
		ignoredKinds, isUnlogged = `'{i,t,I}'`, `(relpersistence = 'u')`
	}
	return []section{{
		from: `pg_namespace WHERE NOT starts_with(nspname, 'pg_temp_') AND NOT starts_with(nspname, 'pg_toast')`, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowSchema, columns: raw(`nspname`)}},
	}, {
		from: `pg_depend WHERE refclassid = '3079' AND classid = '1255' AND deptype = 'e'`, key: `objid`,
		hash: `hashoidextended(objid, refobjid::int8)`,
		rows: []rowSelect{{kind: rowMember, columns: `refobjid`}},
	}, {
		from: `pg_proc AS p` + isUsers + ` AND pronamespace` + lastingSchema, key: `oid`,
		hash: `hashoidextended(oid, xmin::text::int8 + 4294967296 * pg_column_size(prosrc))`,
		rows: []rowSelect{{
			kind: rowFunction,
			columns: raw(`proname`) + `, pronamespace, prolang, CASE prokind WHEN 'a' THEN 'v' ELSE provolatile END,` +
				` pronargs > 0 AND pronargs - pronargdefaults <= 1, concat_ws(' ', proargtypes, prorettype, array_to_string(proallargtypes, ' ')),` +
				` CASE WHEN prolang IN ('12', '13') THEN ` + raw(`prosrc`) + ` END, ` + setsFormats,
		}, {
			kind: rowAggregate, origin: origin{from: `pg_aggregate WHERE aggfnoid::oid >= '16384'`, key: `aggfnoid::oid`},
			columns: `concat_ws(' ', aggtransfn::oid, aggfinalfn::oid, aggcombinefn::oid, aggserialfn::oid, aggdeserialfn::oid, aggmtransfn::oid,` +
				` aggminvtransfn::oid, aggmfinalfn::oid), concat(aggtranstype, ' ', aggmtranstype)`,
		}},
		codes: []codeSelect{
			{kind: codeSource, owner: `oid`, text: `prosrc`, origin: origin{only: `prolang NOT IN ('12', '13')`}},
			{kind: codeAtomic, owner: `oid`, text: `to_jsonb(p) ->> 'prosqlbody'`, origin: origin{only: `prolang = '14' AND prosrc = ''`}},
			{kind: codeArguments, owner: `oid`, text: `proargdefaults`, origin: origin{only: `proargdefaults IS NOT NULL`}},
		},
	}, {
		from: `pg_foreign_data_wrapper WHERE true`, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowWrapper, columns: `fdwhandler`}},
	}, {
		// pg_attribute is too large to scan. pg_depend has the columns whose types are not built in.
		from: `pg_depend WHERE refclassid = '1247' AND refobjid >= '16384' AND classid = '1259' AND objsubid <> 0 AND objid` + lastingRelation,
		key:  `objid`, hash: `hashoidextended(objid, refobjid::int8)`,
		rows: []rowSelect{{kind: rowColumn, columns: `refobjid`}},
	}, {
		// The xmin of pg_class changes with every TRUNCATE, so the columns count instead.
		from: `pg_class` + isUsers + ` AND relkind <> ALL (` + ignoredKinds + `) AND relpersistence <> 't'`, key: `oid`,
		hash: `hashnameextended(relname, hashoidextended(oid, 4 * relnamespace::int8 + 2 * ` + isUnlogged + `::int + relrowsecurity::int))`,
		rows: []rowSelect{{
			kind: rowRelation, columns: raw(`relname`) + `, relnamespace, relkind, relrowsecurity, reltype, ` + isUnlogged,
		}, {
			kind: rowForeign, origin: origin{from: `pg_foreign_table WHERE true`, key: `ftrelid`},
			columns: `(SELECT srvfdw FROM pg_foreign_server WHERE oid = ftserver)`,
		}},
		codes: []codeSelect{{
			kind: codePartitionKey, owner: `partrelid`, text: `partexprs`,
			origin: origin{from: `pg_partitioned_table WHERE partexprs IS NOT NULL AND partrelid` + lastingRelation, key: `partrelid`},
		}},
	}, {
		// The row type of a relation has the same name, and comes with it.
		from: `pg_type` + isUsers + ` AND typrelid = '0' AND typnamespace` + lastingSchema, key: `oid`, hash: byXmin,
		rows: []rowSelect{{
			kind: rowType, columns: raw(`typname`) + `, typnamespace, typelem, typbasetype`,
		}, {
			kind: rowRange, origin: origin{from: `pg_range AS r WHERE rngtypid >= '16384'`, key: `rngtypid`},
			columns: `concat(rngcanonical::oid, ' ', rngsubdiff::oid), rngsubtype, to_jsonb(r) ->> 'rngmultitypid'`,
		}},
		codes: []codeSelect{{kind: codeTypeDefault, owner: `oid`, text: `typdefaultbin`, origin: origin{only: `typdefaultbin IS NOT NULL`}}},
	}, {
		from: `pg_operator` + isUsers + ` AND oprnamespace` + lastingSchema, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowOperator, columns: `oprname, oprcode::oid, concat(oprcom, ' ', oprnegate), concat(oprrest::oid, ' ', oprjoin::oid)`}},
	}, {
		from: `pg_cast` + isUsers, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowMachinery, columns: `castsource, casttarget, castfunc, 0, 'a cast'`}},
	}, {
		from: `pg_amproc` + isUsers, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowMachinery, columns: `amproclefttype, amprocrighttype, amproc::oid, 0, 'an operator class'`}},
	}, {
		from: `pg_amop` + isUsers, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowMachinery, columns: `amoplefttype, amoprighttype, 0, amopopr, 'an operator class'`}},
	}, {
		from: events, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowEvent, columns: raw(`evtname`) + `, evtfoid, evtevent = 'login'`}},
	}, {
		from: `pg_inherits WHERE inhrelid` + lastingRelation, key: `inhrelid`, hash: `hashoidextended(inhrelid, inhparent::int8)`,
		rows: []rowSelect{{kind: rowChild, columns: `inhparent`}},
	}, {
		// An identity column comes and goes with its sequence.
		from: `pg_sequence WHERE seqrelid` + lastingRelation, key: `seqrelid`, hash: `hashoidextended(seqrelid, seqcache)`,
		rows: []rowSelect{
			{kind: rowCached, columns: `seqcache`, origin: origin{only: `seqcache > 1`}},
			{kind: rowIdentity, columns: `refobjid`, origin: origin{key: `objid`,
				from: `pg_depend WHERE classid = '1259' AND objsubid = 0 AND deptype = 'i' AND refobjsubid <> 0 AND objid` + lastingRelation}},
		},
	}, {
		from: `pg_constraint WHERE contype = ANY ('{c,f}') AND oid >= '16384' AND connamespace` + lastingSchema, key: `oid`, hash: byXmin,
		rows: []rowSelect{{kind: rowForeignKey, columns: `conrelid, confrelid, confupdtype, confdeltype`, origin: origin{only: `contype = 'f'`}}},
		codes: []codeSelect{
			{kind: codeCheck, owner: `conrelid`, name: `conname`, text: `conbin`, origin: origin{only: `contype = 'c' AND conrelid <> '0'`}},
			{kind: codeDomainCheck, owner: `contypid`, text: `conbin`, origin: origin{only: `contype = 'c' AND conrelid = '0'`}},
		},
	}, {
		from: `pg_attrdef WHERE adrelid` + lastingRelation, key: `oid`, hash: byXmin,
		codes: []codeSelect{{
			kind: codeDefault, owner: `adrelid`, text: defaultTree, origin: origin{only: defaultMayRunCode},
			detail: `(SELECT attgenerated FROM pg_attribute WHERE attrelid = adrelid AND attnum = adnum)`,
		}},
	}, {
		from: `pg_index WHERE (indexprs IS NOT NULL OR indpred IS NOT NULL) AND indrelid` + lastingRelation, key: `indexrelid`,
		hash:  `hashoidextended(indexrelid, indrelid::int8)`,
		codes: []codeSelect{{kind: codeIndex, owner: `indrelid`, text: `concat(indexprs, ' ', indpred)`}},
	}, {
		from: `pg_policy WHERE polrelid` + lastingRelation, key: `oid`, hash: byXmin,
		codes: []codeSelect{
			{kind: codePolicy, owner: `polrelid`, detail: `polcmd`, name: `polname`, text: `polqual`, origin: origin{only: `polqual IS NOT NULL`}},
			{kind: codePolicyCheck, owner: `polrelid`, detail: `polcmd`, name: `polname`, text: `polwithcheck`, origin: origin{only: `polwithcheck IS NOT NULL`}},
		},
	}, {
		from: `pg_rewrite` + isUsers + ` AND ev_enabled <> 'D' AND ev_class` + lastingRelation, key: `oid`, hash: byXmin,
		codes: []codeSelect{{kind: codeRule, owner: `ev_class`, detail: `ev_type`, name: `rulename`, text: `concat(ev_qual, ' ', ev_action)`}},
	}, {
		from: `pg_trigger WHERE (tgfoid >= '16384' OR tgqual IS NOT NULL) AND tgenabled <> 'D' AND tgrelid` + lastingRelation, key: `oid`, hash: byXmin,
		codes: []codeSelect{{kind: codeTrigger, owner: `tgrelid`, detail: `concat(tgtype, ' ', tgfoid)`, name: `tgname`, text: `tgqual`}},
	}, {
		from: `pg_statistic_ext AS s WHERE stxrelid` + lastingRelation, key: `oid`, hash: byXmin,
		codes: []codeSelect{{kind: codeStatistics, owner: `stxrelid`, text: `to_jsonb(s) ->> 'stxexprs'`}},
	}}
}
