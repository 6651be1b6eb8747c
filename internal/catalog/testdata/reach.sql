-- A database without functions.
CREATE TABLE t (a int, b text); CREATE TABLE s (id serial, a int); CREATE TABLE i (id int GENERATED ALWAYS AS IDENTITY, a int);
SELECT a, count(*), lower(b) FROM t WHERE a IN (1, 2) GROUP BY 1 -->
SELECT pg_catalog.count(*), "lower"(b), a::numeric(3), CAST(a AS varchar(3)) FROM t AS x(a, b), (VALUES (1)) v(c) -->
WITH x(a) AS (SELECT 1), y(b) AS MATERIALIZED (VALUES (2)) SELECT * FROM x, y -->
INSERT INTO t (a) VALUES (1) ON CONFLICT (a) DO UPDATE SET b = 'f(' -->
SELECT * FROM s, i -->
UPDATE s SET a = 1 -->
DELETE FROM s -->
COPY s (a) TO STDOUT -->
BEGIN -->
SET app.x = 1; SELECT set_config($1, $2, false), pg_advisory_lock(1); LISTEN x -->
INSERT INTO s (a) VALUES (1) --> draws
insert into PUBLIC."i"(a) values (1) --> draws
UPDATE s SET id = DEFAULT --> draws
COPY i (a) FROM STDIN --> draws
MERGE INTO s USING t ON true WHEN NOT MATCHED THEN INSERT (a) VALUES (1) --> draws
WITH w AS (INSERT INTO s DEFAULT VALUES RETURNING id) SELECT * FROM w --> draws
SELECT nextval('s_id_seq') --> draws
SELECT lastval /* */ () --> reads_sequences
SELECT ('s_id_seq'::regclass).currval --> reads_sequences
SELECT setseed(0) --> sticks
SELECT pg_create_physical_replication_slot('a', true, true) --> sticks
SELECT pg_create_logical_replication_slot('a', 'b', temporary => true) --> sticks
SELECT pg_create_physical_replication_slot('a', true), pg_create_logical_replication_slot('a', 'b', false) -->
SELECT pg_copy_physical_replication_slot('a', 'b') --> may_stick
SELECT pg_copy_logical_replication_slot('a', 'b') --> may_stick
SELECT pg_copy_logical_replication_slot('a', 'b', true, 'c') --> sticks
SELECT pg_copy_physical_replication_slot('a', 'b', false) -->
SELECT unheard_of('app.tenant', 'x', 1.5), t.a --> replaceable,draws,folds,opaque app.tenant
SELECT DISTINCT ON (a) unheard_of(b) FROM t --> replaceable,draws,folds,opaque
SELECT * FROM t, unheard_of(a) AS (x int) --> replaceable,draws,folds,opaque
SELECT pg_temp.lower(1) --> draws,opaque
SELECT query_to_xml('SELECT 1', true, true, '') --> draws,opaque
EXECUTE p(1) --> replaceable,draws,folds,opaque
CREATE TABLE u (a varchar(3), CHECK (a > '')) --> defines
CREATE TEMP TABLE u (a int) -->
CREATE TABLE IF NOT EXISTS pg_temp.u (a int) -->
SELECT 1 INTO TEMP u -->
SELECT 1 INTO u --> defines
DROP TABLE u -->
DROP FUNCTION IF EXISTS pg_temp.f() -->
DROP TYPE "pg_temp".t -->
DROP FUNCTION pg_temporary() --> defines
ALTER ROLE r SET app.x = 1 --> defines app.x
CREATE TABLE u (a int); SELECT 1 --> draws,defines,opaque
CREATE FUNCTION pg_temp.f() RETURNS void LANGUAGE sql AS 'SELECT setseed(1)' --> sticks
DO $$BEGIN PERFORM 1; END$$ -->
DO $$BEGIN SET app.x = 1; IF true THEN SET ROLE r; ELSE RESET work_mem; END IF; END$$ --> sets app.x role work_mem
DO LANGUAGE plpgsql 'BEGIN LISTEN x; END' --> keeps
DO $$BEGIN EXECUTE x; END$$ --> draws,defines,opaque
DO $$GD['x'] = 1$$ LANGUAGE plpython3u --> sticks,draws,defines,opaque
SUSPECTS --> []

-- Settings.
CREATE TABLE t (load int, reset int, comment text);
CREATE FUNCTION harmless() RETURNS int LANGUAGE plpgsql SET app.x = '1' AS $$
#variable_conflict use_column
DECLARE load int; reset boolean; c CURSOR (k int) FOR SELECT k; comment numeric(3, 1);
BEGIN load := 1; reset = true; OPEN c(1); UPDATE t SET load = CASE WHEN reset THEN load ELSE reset END; SELECT 1 INTO load;
  SET LOCAL app.x = 1; SET LOCAL ROLE NONE; SET CONSTRAINTS ALL DEFERRED; -- SET app.x = 2;
  PERFORM set_config('app.x', 'a', true), pg_catalog.set_config('app.x'::text, f.x, 't'::boolean), set_config('app.x', 'a', CAST('on' AS bool)),
    set_config(('app.x'), concat(1, 2), (TRUE)), pg_advisory_xact_lock(1);
  RAISE NOTICE 'SET app.x = %', 1; RETURN 1; END$$;
CREATE FUNCTION sets(int) RETURNS text LANGUAGE sql AS $$SELECT set_config('App.Tenant', '1', false)$$;
CREATE FUNCTION maybe(b bool) RETURNS text LANGUAGE sql AS $$SELECT set_config('app.maybe', '1', b)$$;
CREATE FUNCTION computed(n text) RETURNS text LANGUAGE sql AS $$SELECT set_config('app.' || n, '1', false)$$;
CREATE FUNCTION computed_local(n text) RETURNS text LANGUAGE sql AS $$SELECT set_config(n, '1', true)$$;
CREATE FUNCTION zone() RETURNS void LANGUAGE sql AS $$SET LOCAL TIME ZONE 'UTC'$$;
CREATE FUNCTION privileged() RETURNS void LANGUAGE sql AS $$SET session_replication_role = replica$$;
CREATE FUNCTION everything() RETURNS void LANGUAGE plpgsql AS $$BEGIN <<l>> LOOP RESET ALL; EXIT; END LOOP; END$$;
CREATE FUNCTION by_view() RETURNS void LANGUAGE sql AS $$UPDATE pg_settings SET setting = '1' WHERE name = 'work_mem'$$;
CREATE FUNCTION branch() RETURNS void LANGUAGE plpgsql AS $$BEGIN CASE WHEN (CASE WHEN true THEN true END) THEN SET a.a = 1; ELSE SET b.b = 1; END CASE;
  EXCEPTION WHEN others THEN SET SESSION "C".c TO DEFAULT; END$$;
CREATE FUNCTION who() RETURNS void LANGUAGE plpgsql AS $$BEGIN SET SESSION AUTHORIZATION x; END$$;
CREATE FUNCTION ping(n int) RETURNS void LANGUAGE plpgsql AS $$BEGIN PERFORM pong(n), sets(1); END$$;
CREATE FUNCTION pong(n int) RETURNS void LANGUAGE plpgsql AS $$BEGIN PERFORM ping(n); UNLISTEN *; END$$;
CREATE FUNCTION with_default(a text = set_config('app.arg', '1', false)) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION alias(text, text, bool) RETURNS text LANGUAGE internal AS 'set_config_by_name';
CREATE FUNCTION "Odd name"() RETURNS text LANGUAGE sql AS 'SELECT sets(1)';
CREATE FUNCTION "größe"() RETURNS text LANGUAGE sql AS 'SELECT maybe(true)';
CREATE PROCEDURE p() LANGUAGE plpgsql AS $$BEGIN DROP TABLE IF EXISTS x; CREATE TEMP TABLE x (a int); END$$;
CREATE FUNCTION migrates() RETURNS void LANGUAGE sql AS 'CREATE TABLE IF NOT EXISTS y ()';
SELECT migrates() --> replaceable,keeps,may_define
SELECT harmless() --> replaceable
SELECT harmless FROM t -->
SELECT sets(1) --> replaceable,sets app.tenant
SELECT (1).sets --> replaceable,sets app.tenant
SELECT public.SETS (1), maybe(true) --> replaceable,sets app.maybe app.tenant
SELECT U&"s\0065ts"(1) --> replaceable,sets app.tenant
VALUES ('a\', sets(1)) --> replaceable,sets,draws,opaque app.tenant
SELECT computed('x') --> replaceable,sets_local,sets_computed
SELECT computed_local('x') --> replaceable,sets_local
SELECT public.zone() --> replaceable,sets_local
SELECT privileged() --> replaceable,sets_any
SELECT everything() --> replaceable,sets_local,sets_any
SELECT by_view() --> replaceable,sets_local,sets_any
SELECT branch() --> replaceable,sets a.a b.b c.c
SELECT who() --> replaceable,sticks
SELECT pong(1) --> replaceable,sets,keeps,unlistens app.tenant
SELECT with_default() --> replaceable,sets app.arg
SELECT alias('a.b', '1', false) --> sets_local,sets_computed
SELECT "Odd name"() --> replaceable,sets app.tenant
SELECT größe() --> replaceable,sets app.maybe
SELECT U&"gr\00f6\00dfe"() --> replaceable,sets app.maybe
CALL p() --> replaceable,keeps
DROP FUNCTION who() --> defines
GRANT EXECUTE ON FUNCTION who() TO PUBLIC -->

-- Writes.
CREATE FUNCTION mark(text) RETURNS int LANGUAGE sql AS 'SELECT 1';
DO $$DECLARE n text; BEGIN FOREACH n IN ARRAY '{ins,upd,del,trunc,def,chk,idx,gen,child,rule,instead,cond}'::text[] LOOP
  EXECUTE format($f$CREATE FUNCTION t_%s() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN SET m.%1$s = 1; RETURN NULL; END'$f$, n); END LOOP; END$$;
CREATE TABLE t (a int PRIMARY KEY, b text DEFAULT set_config('m.def', '1', false), c int CHECK (set_config('m.chk', '1', false) > ''));
CREATE TRIGGER i AFTER INSERT ON t EXECUTE FUNCTION t_ins(); CREATE TRIGGER u AFTER UPDATE ON t EXECUTE FUNCTION t_upd();
CREATE TRIGGER d AFTER DELETE ON t EXECUTE FUNCTION t_del(); CREATE TRIGGER t AFTER TRUNCATE ON t EXECUTE FUNCTION t_trunc();
CREATE VIEW v AS SELECT * FROM t;
CREATE TABLE top (a int PRIMARY KEY); ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES top ON DELETE CASCADE;
CREATE TABLE whole (a int) PARTITION BY LIST (a); CREATE TABLE part PARTITION OF whole DEFAULT;
CREATE TRIGGER c AFTER INSERT ON part FOR EACH ROW EXECUTE FUNCTION t_child();
CREATE TABLE ruled (a int); CREATE RULE r AS ON INSERT TO ruled DO ALSO DELETE FROM t;
CREATE TABLE off (a int); CREATE TRIGGER c AFTER INSERT ON off EXECUTE FUNCTION t_child(); ALTER TABLE off DISABLE TRIGGER c;
CREATE MATERIALIZED VIEW m AS SELECT pg_try_advisory_lock(1) WITH NO DATA;
CREATE TABLE local (b text DEFAULT set_config('m.def', '1', true), c bigint DEFAULT lastval());
CREATE FUNCTION dynamic(n text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format('DELETE FROM %I.%I WHERE a = %L', n, n, 1) USING 1; END$$;
CREATE FUNCTION glued(n text) RETURNS SETOF int LANGUAGE plpgsql AS $$DECLARE q text; BEGIN
  q := 'SELECT a FROM ' || quote_ident(n) || format(' WHERE %s = 1', quote_ident(n) || '_x'); RAISE NOTICE '%', q; RETURN QUERY EXECUTE q; END$$;
CREATE FUNCTION tenant(n text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SET app.t = ' || quote_literal(n); END$$;
CREATE FUNCTION unbounded(n text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format('SELECT %s', n); END$$;
CREATE FUNCTION appended(n text) RETURNS void LANGUAGE plpgsql AS $$DECLARE q text := 'SELECT 1'; BEGIN q := q || n; EXECUTE q; END$$;
CREATE FUNCTION parameter(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN IF false THEN q := 'SELECT 1'; END IF; EXECUTE q; END$$;
CREATE FUNCTION named(n text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format('SELECT %I()', n); END$$;
CREATE FUNCTION any_setting(n text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SET app.' || n || ' = 1'; END$$;
CREATE FUNCTION seeds(n text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SELECT setseed(' || n || ')'; END$$;
SELECT * FROM t, v, top, whole, m FOR UPDATE OF t -->
INSERT INTO t VALUES (1) --> replaceable,sets m.chk m.def m.ins
INSERT INTO t AS x VALUES (1) ON CONFLICT (a) DO UPDATE SET a = 1 --> replaceable,sets m.chk m.def m.ins m.upd
UPDATE ONLY public.t SET a = 1 --> replaceable,sets m.chk m.upd
UPDATE t SET c = (SELECT 1 FROM top FOR UPDATE OF top), b = DEFAULT --> replaceable,sets m.chk m.def m.upd
INSERT INTO t (update, a) SELECT update x, 1 FROM top ON CONFLICT (a) DO UPDATE SET a = 1 --> replaceable,sets m.chk m.def m.ins m.upd
DO $$BEGIN OPEN c FOR UPDATE t SET a = 1 RETURNING a; END$$ --> replaceable,sets m.chk m.upd
UPDATE t SET b = DEFAULT --> replaceable,sets m.chk m.def m.upd
DELETE FROM ONLY (t) --> replaceable,sets m.del
EXPLAIN (ANALYZE) DELETE FROM v --> replaceable,sets m.del
COPY (DELETE FROM t RETURNING a) TO STDOUT --> replaceable,sets m.del
COPY BINARY t FROM STDIN --> replaceable,sets m.chk m.def m.ins
TRUNCATE TABLE off, ONLY t --> replaceable,sets m.trunc
TRUNCATE top CASCADE --> replaceable,sets m.trunc
DELETE FROM top --> replaceable,sets m.del
UPDATE top SET a = 1 -->
INSERT INTO whole VALUES (1) --> replaceable,sets m.child
UPDATE whole SET a = 1 --> replaceable,sets m.child
DELETE FROM whole -->
INSERT INTO ruled VALUES (1) --> replaceable,sets m.del
INSERT INTO off VALUES (1) -->
INSERT INTO local DEFAULT VALUES --> reads_sequences
REFRESH MATERIALIZED VIEW CONCURRENTLY m --> keeps
ALTER TABLE t VALIDATE CONSTRAINT x --> sets m.chk m.def
SELECT dynamic('t') --> replaceable,sets m.del
DO $$BEGIN EXECUTE format('DELETE FROM %I', 't'); END$$ --> replaceable,sets m.del
SELECT glued('t') --> replaceable
SELECT tenant('t') --> replaceable,sets app.t
SELECT unbounded('set_config(''app.u'', ''1'', false)') --> replaceable,draws,opaque app.u
SELECT appended('') --> replaceable,draws,opaque
SELECT parameter('SET app.p = 1') --> replaceable,draws,opaque app.p
SELECT named('') --> replaceable,draws,opaque
SELECT any_setting('') --> replaceable,sets_local,sets_computed,draws,opaque
SELECT seeds('') --> replaceable,sticks,draws,opaque

-- Reads, and IMMUTABLE.
CREATE FUNCTION tenant() RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT current_setting('app.t')::int$$;
CREATE FUNCTION me() RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN current_user; END$$;
CREATE FUNCTION stable() RETURNS int STABLE LANGUAGE sql AS $$SELECT current_setting('app.t')::int$$;
CREATE FUNCTION through() RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT stable()$$;
CREATE FUNCTION pure(int[]) RETURNS bigint IMMUTABLE LANGUAGE sql AS $$SELECT sum(abs(x)) FROM unnest($1) x WHERE x IS DISTINCT FROM x$$;
CREATE FUNCTION shown(timestamptz) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT $1::text$$;
CREATE FUNCTION setting(text) RETURNS text IMMUTABLE LANGUAGE internal AS 'show_config_by_name';
CREATE TABLE t (a int); ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (a = tenant());
CREATE POLICY w ON t FOR INSERT WITH CHECK (pg_try_advisory_lock(1));
CREATE FUNCTION looks() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN (SELECT a FROM unnest('{1}'::int[]), plain); END$$;
CREATE TABLE plain (a int); CREATE POLICY p ON plain USING (a = tenant());
CREATE VIEW ":funcid {" AS SELECT lastval() AS ":funcid"; CREATE VIEW v AS SELECT * FROM ":funcid {";
SELECT * FROM t --> replaceable,folds
INSERT INTO t VALUES (1) --> replaceable,keeps,folds
TABLE plain -->
TABLE v --> reads_sequences
SELECT me() --> replaceable,folds
SELECT stable(), pure('{1}') --> replaceable
SELECT through() --> replaceable,folds
SELECT looks() --> replaceable,folds
SELECT shown(now()) --> replaceable,folds
SELECT setting('a.b') --> folds

-- IMMUTABLE functions that are pure, or depend only on formats; literals that plans keep.
CREATE TABLE t (at timestamptz);
CREATE FUNCTION texts(s text) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT format('%s', length(s)::numeric(3)) || concat(s, to_jsonb(s), 1::text)$$;
CREATE FUNCTION series(n int) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT array_to_string(ARRAY(SELECT g FROM generate_series(1, n) g ORDER BY n, g), '')$$;
CREATE FUNCTION counts() RETURNS int IMMUTABLE LANGUAGE sql AS $$WITH RECURSIVE a(n) AS (SELECT 1 UNION SELECT n FROM a), b AS (SELECT 2) SELECT n FROM a, b$$;
CREATE FUNCTION shadows() RETURNS int IMMUTABLE LANGUAGE sql AS $$WITH t AS (SELECT FROM t) SELECT 1 FROM t$$;
CREATE FUNCTION outside() RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT (WITH t AS (SELECT) SELECT 1 FROM t) FROM t$$;
CREATE FUNCTION english(s text) RETURNS tsvector IMMUTABLE LANGUAGE sql AS $$SELECT to_tsvector('english'::regconfig, s)$$;
CREATE FUNCTION any_language(s text) RETURNS tsvector IMMUTABLE LANGUAGE sql AS $$SELECT to_tsvector(s)$$;
CREATE FUNCTION seconds(timestamptz) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT extract(epoch FROM $1)::int$$;
CREATE FUNCTION hours(timestamptz) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT extract(hour FROM $1)::int$$;
CREATE FUNCTION utc_day(timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS $$SELECT ($1 AT TIME ZONE 'UTC')::date$$;
CREATE FUNCTION whole(t) RETURNS jsonb IMMUTABLE LANGUAGE sql AS $$SELECT to_jsonb($1)$$;
CREATE FUNCTION clock() RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT concat(now())$$;
CREATE FUNCTION since() RETURNS bool STABLE LANGUAGE plpgsql AS $$BEGIN RETURN now() > '2030-01-01'; END$$;
CREATE FUNCTION ambiguous() RETURNS date LANGUAGE sql AS $$SELECT date '01/02/2030'$$;
CREATE FUNCTION today() RETURNS date LANGUAGE plpgsql AS $$BEGIN RETURN 'today'::date; END$$;
CREATE FUNCTION fixed() RETURNS void LANGUAGE plpgsql AS $$BEGIN
  PERFORM '2030-01-01 12:00+02'::timestamptz, date '2030-01-01', '2030-01-01'::timestamp, now() - interval '1 day', 'infinity', '1.2.3', 'not now'; END$$;
SELECT texts('a') --> replaceable,converts
SELECT series(1) --> replaceable,converts
SELECT counts() --> replaceable
SELECT shadows() --> replaceable,folds
SELECT outside() --> replaceable,folds
SELECT english('a') --> replaceable
SELECT any_language('a') --> replaceable,folds
SELECT seconds(now()) --> replaceable,converts
SELECT hours(now()) --> replaceable,folds
SELECT utc_day(now()) --> replaceable,converts
SELECT whole(NULL) --> replaceable,converts
SELECT clock() --> replaceable,folds
SELECT since() --> replaceable,converts
SELECT ambiguous() --> replaceable,converts
SELECT today() --> replaceable,folds
SELECT fixed() --> replaceable

-- Other spellings of calls, and names that only look like them.
CREATE TABLE t (setseed int, currval int, seeds int); CREATE SEQUENCE s;
CREATE FUNCTION seeds(float8) RETURNS void LANGUAGE sql AS 'SELECT setseed($1)';
CREATE FUNCTION locks(int) RETURNS void LANGUAGE sql AS 'SELECT $1.pg_advisory_lock';
CREATE FUNCTION reads_column() RETURNS int LANGUAGE sql AS 'SELECT t.seeds FROM t';
SELECT locks(1) --> replaceable,keeps
SELECT (42) /**/ . "pg_advisory_lock" --> keeps
SELECT (ARRAY[1])[1].pg_try_advisory_lock --> keeps
SELECT TREAT(1 AS pg_advisory_lock) --> keeps
SELECT x.nextval FROM to_regclass('s') x --> draws
SELECT (0.5).setseed --> sticks
SELECT (0.5).seeds --> replaceable,sticks
SELECT setseed, currval, 1 AS lastval, 'seeds(1)' FROM t -->
SELECT (t).setseed, t.currval FROM t --> draws,opaque
SELECT 1 FROM t setseed(a) --> draws,opaque
SELECT t.seeds FROM t --> replaceable,may_stick
SELECT 1 FROM t AS seeds(a) --> replaceable,may_stick
SELECT reads_column() --> replaceable,may_stick

-- DDL that adds nothing to the catalog.
CREATE UNIQUE INDEX CONCURRENTLY i ON t USING btree (a DESC, b text_pattern_ops) INCLUDE (c) WITH (fillfactor = 50) -->
CREATE TEMP TABLE t (a int); CREATE INDEX ON t (a); SELECT 1 -->
CREATE INDEX ON t (a, lower(b)) --> defines
CREATE INDEX ON t (a) WHERE b --> defines
ALTER TABLE IF EXISTS ONLY public.t ADD CONSTRAINT k PRIMARY KEY (a, b) -->
ALTER TABLE t ALTER COLUMN a SET NOT NULL -->
ALTER TABLE t SET (fillfactor = 50, autovacuum_enabled = off) -->
ALTER TABLE t ADD UNIQUE (a), ADD CHECK (b) --> defines
ALTER TABLE t ALTER a SET DEFAULT 1 -->
ALTER TABLE t SET UNLOGGED --> defines
ALTER INDEX t RENAME TO u --> defines
ALTER SEQUENCE s RESTART WITH 1 -->
ALTER SEQUENCE s RESTART CACHE 2 --> defines
DROP MATERIALIZED VIEW m -->

-- Types, operators, aggregates, and built-in names.
CREATE FUNCTION f(int, text) RETURNS bool LANGUAGE sql AS $$SELECT set_config('m.op', '1', false) > ''$$;
CREATE OPERATOR ~~ (function = f, leftarg = int, rightarg = text);
CREATE DOMAIN d AS int CHECK (set_config('m.domain', '1', false) > '') DEFAULT lastval(); CREATE DOMAIN e AS d; CREATE TYPE pair AS (x e[]);
CREATE TABLE t (p pair); CREATE TABLE u (a e);
CREATE FUNCTION takes(d) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION step(int, int) RETURNS int LANGUAGE sql AS 'SELECT pg_try_advisory_lock(1)::int';
CREATE AGGREGATE total(int) (sfunc = step, stype = int);
CREATE FUNCTION lower(int) RETURNS void LANGUAGE sql AS 'LISTEN x';
SELECT 1 ~~ 'a' --> replaceable,sets m.op
SELECT 1 LIKE 'a' --> replaceable,sets m.op
SELECT 1 + 1 -->
SELECT 1::e, d(1) --> sets m.domain
SELECT '{1}'::_d --> sets m.domain
INSERT INTO t VALUES ($1) --> sets m.domain
INSERT INTO u DEFAULT VALUES --> sets,reads_sequences m.domain
SELECT takes(1) --> replaceable,sets m.domain
SELECT total(1) --> replaceable,keeps
SELECT lower(1) --> replaceable,keeps

-- What runs in any statement, and in DDL.
CREATE TYPE c AS (a int); CREATE FUNCTION to_c(int) RETURNS c LANGUAGE sql AS 'SELECT pg_try_advisory_lock(1)::int';
CREATE CAST (int AS c) WITH FUNCTION to_c(int) AS IMPLICIT;
CREATE FUNCTION ddl() RETURNS event_trigger LANGUAGE plpgsql AS $$BEGIN PERFORM set_config('m.ddl', '1', false); END$$;
CREATE EVENT TRIGGER e ON ddl_command_end WHEN TAG IN ('COMMENT') EXECUTE FUNCTION ddl();
SELECT 1 --> replaceable,keeps
COMMENT ON TYPE c IS '' --> replaceable,sets,keeps m.ddl
CREATE TEMP TABLE x () --> replaceable,sets,keeps m.ddl
SUSPECTS --> [{public.ddl replaceable,sets sets m.ddl event trigger e } {public.to_c replaceable,keeps pg_try_advisory_lock a cast }]

-- from 14: BEGIN ATOMIC
CREATE TABLE t (a text DEFAULT set_config('m.def', '1', false));
CREATE FUNCTION f() RETURNS void BEGIN ATOMIC INSERT INTO t DEFAULT VALUES; SELECT set_config('m.local', '1', true); END;
CREATE FUNCTION g() RETURNS int RETURN (SELECT count(*) FROM t);
CREATE FUNCTION h() RETURNS text IMMUTABLE RETURN current_user;
CREATE FUNCTION k(n text) RETURNS text RETURN set_config(n, '1', false);
CREATE FUNCTION parsed(s text) RETURNS text IMMUTABLE RETURN concat(s::int + 1, length(s)::text);
CREATE FUNCTION printed(t timestamptz) RETURNS text IMMUTABLE RETURN t::text;
CREATE FUNCTION seconds(t timestamptz) RETURNS numeric IMMUTABLE RETURN extract(epoch FROM t);
SELECT parsed('1') --> replaceable,converts
SELECT printed(now()) --> replaceable,folds
SELECT seconds(now()) --> replaceable,converts
SELECT f() --> replaceable,sets m.def
SELECT g() --> replaceable
SELECT h() --> replaceable,folds
SELECT k('') --> replaceable,sets_local,sets_computed

-- from 18: a virtual column can have built-in functions alone, which are immutable
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (abs(a)) VIRTUAL);
SELECT * FROM t -->

-- from 19: REPACK evaluates the expressions of indexes.
CREATE FUNCTION locks(a int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN pg_try_advisory_lock(1); END$$;
CREATE TABLE t (a int); INSERT INTO t VALUES (1); CREATE INDEX ON t (locks(a));
REPACK --> replaceable,keeps,folds
REPACK t --> replaceable,keeps,folds
WAIT FOR LSN '0/1' WITH (MODE 'primary_flush') -->

-- from 19: restored statistics pass the checks of domains.
CREATE FUNCTION locks(a int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN pg_try_advisory_lock(1); END$$;
CREATE DOMAIN d AS int CHECK (locks(VALUE)); CREATE TABLE u (a d, b int); CREATE STATISTICS s (mcv) ON a, b FROM u;
SELECT pg_restore_extended_stats('schemaname', 'public', 'relname', 'u', 'statistics_schemaname', 'public', 'statistics_name', 's', 'inherited', false, 'most_common_vals', '{{1,1}}'::text[], 'most_common_freqs', '{1}'::float8[], 'most_common_base_freqs', '{1}'::float8[]) --> replaceable,keeps,folds

-- from 19: the expressions of restored statistics are evaluated.
CREATE FUNCTION locks(a int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN pg_try_advisory_lock(1); END$$;
CREATE TABLE u (a int, b int); CREATE STATISTICS s ON (a + locks(1)::int), b FROM u;
SELECT pg_restore_extended_stats('schemaname', 'public', 'relname', 'u', 'statistics_schemaname', 'public', 'statistics_name', 's', 'inherited', false, 'exprs', '[{"null_frac": "0"}]'::jsonb) --> replaceable,keeps,folds

-- from 19: ON CONFLICT DO SELECT
CREATE FUNCTION sets() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN SET m.ins = 1; RETURN NEW; END$$;
CREATE TABLE t (a int PRIMARY KEY); CREATE TRIGGER i BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION sets();
INSERT INTO t VALUES (1) ON CONFLICT (a) DO SELECT FOR UPDATE RETURNING a --> replaceable,sets m.ins
SELECT lag(a) IGNORE NULLS OVER (ORDER BY a) FROM t -->

-- The operators of an extension, and the words that imply them.
CREATE EXTENSION hstore;
CREATE FUNCTION sign_of(n int) RETURNS int IMMUTABLE LANGUAGE sql AS $$SELECT CASE WHEN n > 0 THEN 1 ELSE 0 END$$;
CREATE FUNCTION sign_in(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN CASE n WHEN 0 THEN 0 ELSE 1 END; END$$;
CREATE FUNCTION is_one(n int) RETURNS bool IMMUTABLE LANGUAGE sql AS $$SELECT n = 1 OR n IN (2, 3) OR nullif(n, 4) IS NULL$$;
SELECT sign_of(1) --> replaceable
SELECT sign_in(1) --> replaceable
SELECT is_one(1) --> replaceable
