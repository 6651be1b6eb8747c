-- A function in SQL or a procedural language can call one that writes, whatever it is declared to be.
SELECT CASE WHEN p.oid IS NULL THEN 'dropped function'
            WHEN p.oid < 16384 AND p.provolatile <> 'v' OR p.provolatile = 'i' AND l.lanname IN ('c', 'internal') THEN 'harmless'
            WHEN p.oid < 16384 THEN 'volatile built-in'
            ELSE 'opaque' END, n.nspname::text || '.' || p.proname::text
  FROM unnest($function) f LEFT JOIN pg_proc p ON p.oid = f LEFT JOIN pg_namespace n ON n.oid = p.pronamespace LEFT JOIN pg_language l ON l.oid = p.prolang
UNION ALL SELECT 'function', unnest(ARRAY[aggtransfn, aggfinalfn, aggcombinefn, aggserialfn, aggdeserialfn, aggmtransfn, aggminvtransfn, aggmfinalfn]::oid[])::text
  FROM pg_aggregate WHERE aggfnoid::oid = ANY ($function) AND aggfnoid::oid >= 16384
UNION ALL SELECT 'type', unnest(ARRAY[aggtranstype, aggmtranstype])::text FROM pg_aggregate WHERE aggfnoid::oid = ANY ($function)
-- The planner adds default arguments, and may put an operator's commutator or negator in its place.
UNION ALL SELECT 'tree', proargdefaults::text FROM pg_proc WHERE oid = ANY ($function) AND proargdefaults IS NOT NULL
UNION ALL SELECT 'function', x.oprcode::oid::text FROM pg_operator o JOIN pg_operator x ON x.oid IN (o.oid, o.oprcom, o.oprnegate) WHERE o.oid = ANY ($operator)
UNION ALL SELECT 'foreign table', relname::text FROM pg_class WHERE oid = ANY ($relation) AND relkind = 'f'
UNION ALL SELECT 'relation', inhrelid::text FROM pg_inherits WHERE inhparent = ANY ($relation)
-- A type leads to its input and output, its elements, base type and fields, its checks, and the casts for its modifiers and for to_json.
UNION ALL SELECT CASE refclassid WHEN 'pg_proc'::regclass THEN 'function' ELSE 'type' END, refobjid::text FROM pg_depend
  WHERE classid = 'pg_type'::regclass AND objid = ANY ($type) AND refclassid IN ('pg_proc'::regclass, 'pg_type'::regclass)
UNION ALL SELECT 'type', a.atttypid::text FROM pg_type t JOIN pg_attribute a ON a.attrelid = t.typrelid WHERE t.oid = ANY ($type)
UNION ALL SELECT 'tree', conbin::text FROM pg_constraint WHERE contypid = ANY ($type) AND conbin IS NOT NULL
UNION ALL SELECT 'function', castfunc::text FROM pg_cast WHERE castsource = ANY ($type) AND casttarget IN (castsource, 'json'::regtype, 'jsonb'::regtype)
UNION ALL SELECT 'isolation', current_setting('default_transaction_isolation')
