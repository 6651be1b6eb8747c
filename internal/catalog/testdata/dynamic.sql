-- Constants that reach dynamic SQL. checkScript also runs each text, so the server confirms which setting it changes.
DO $$BEGIN EXECUTE format('SELECT set_config(%L, %L, %L)', 'search_path', current_user, 'false'); END$$ --> sets search_path
DO $$BEGIN EXECUTE format('SELECT set_config(%2$L, %1$L, %3$L)', current_user, 'app.a', false); END$$ --> sets app.a
DO $$BEGIN EXECUTE format('SELECT set_config(%2$L, %L, %1$L)', false, 'app.a', 1); END$$ --> sets app.a
DO $$BEGIN EXECUTE format('SELECT %I.%I(%L, %L, %s)', 'pg_catalog', 'set_config', 'app.' || 'a'::text, 1, 'false'); END$$ --> sets app.a
DO $$BEGIN EXECUTE format('SELECT set_config(%L, %L, %L)', 'app.' || current_user, 1, true); END$$ --> sets_local
DO $$BEGIN EXECUTE format('SELECT set_config(%L, %L, %L)', 'app.a', 1, NULL); END$$ --> sets app.a
DO $$BEGIN EXECUTE format('SET %I TO %L', 'work_mem', '1MB'); END$$ --> sets work_mem
DO $$BEGIN EXECUTE format('SET %I TO %L', 'app.a', 1); END$$ --> sets app.a
DO $$BEGIN EXECUTE format('SET %I.%I_id TO 1', 'app', 'user'); END$$ --> sets app.user
DO $$BEGIN EXECUTE format('SET %I.%I_id TO 1', 'app', 'tenant'); END$$ --> sets app.tenant_id
DO $$BEGIN EXECUTE format('%I app.a TO 1', 'set'); END$$ --> sets app.a
DO $$BEGIN EXECUTE 'SET ' || quote_ident('app') || '.a = 1'; END$$ --> sets app.a
DO $$BEGIN EXECUTE 'SELECT set_config(' || quote_literal('app.a') || ', ' || quote_nullable(1) || ', false)'; END$$ --> sets app.a
DO $$BEGIN EXECUTE 'SELECT set_config(' || pg_catalog.quote_nullable(CAST('app.a' AS text)) || ', ''1'', false)'; END$$ --> sets app.a
DO $$BEGIN EXECUTE format('DO %L', format('BEGIN PERFORM set_config(%L, %L, false); END', 'app.a', 'it''s')); END$$ --> sets app.a
DO $$BEGIN EXECUTE 'SELECT set_config($1, $2, $3)' USING 'app.a', current_user::text, false; END$$ --> sets app.a
DO $$DECLARE v text; BEGIN EXECUTE 'SELECT set_config($2, $1, false)' INTO STRICT v USING lower('X'), 'app.a'; END$$ --> sets app.a
DO $$DECLARE v text; BEGIN EXECUTE 'SELECT set_config($1, $2, $3)' USING 'app.' || current_user, '1', true INTO v; END$$ --> sets_local
DO $$DECLARE v text; BEGIN FOR v IN EXECUTE 'SELECT set_config($1, ''$1'', false)' USING 'app.a' LOOP END LOOP; END$$ --> sets app.a
DO $$DECLARE q text := 'SELECT set_config($1, ''1'', false)'; BEGIN EXECUTE q USING 'app.a'; EXECUTE q USING 'app.b'; END$$ --> sets app.a app.b
DO $$DECLARE n CONSTANT text := 'app.a'; BEGIN EXECUTE format('SELECT set_config(%L, %L, false)', n, 1); END$$ --> sets app.a
DO $$DECLARE n text = 'a'; l boolean DEFAULT false; BEGIN EXECUTE 'SELECT set_config($1, $2, $3)' USING 'app.' || n, n, l; END$$ --> sets app.a
DO $$BEGIN EXECUTE format('SELECT pg_create_physical_replication_slot(%L, %L, %L)', 'a', true, false); END$$ -->

-- The same beside dynamic SQL that cannot be read, as in pg_partman.
CREATE FUNCTION formats(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE q;
  EXECUTE format('SELECT set_config(%L, %L, %L)', 'search_path', current_user, 'false'); END$$;
CREATE FUNCTION appends(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN
  q := format('SELECT ' || 'set_config(%L, %L, false), %s', 'app.a', 1, q) || q; EXECUTE q; END$$;
CREATE FUNCTION joins(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN
  EXECUTE 'SELECT set_config(' || quote_literal('app.a') || ', ''' || q || ''', false)'; END$$;
CREATE FUNCTION locally(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SELECT set_config(''' || q || ''', ''1'', true)'; END$$;
CREATE FUNCTION binds(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE q; EXECUTE 'SELECT set_config($1, $2, false)' USING 'app.a', q; END$$;
CREATE FUNCTION assigns(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format('SET app.%I = %s', 'a', q); END$$;
CREATE FUNCTION seeds(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format('SELECT set_config(%L, %L, false), %s', 'seed', 0, q); END$$;
CREATE FUNCTION computes(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format('SELECT set_config(%L, %L, false), %s', q, 'app.a', q); END$$;
CREATE FUNCTION shifts(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format(q || 'set_config(%L, ''1'', false)', 'app.a', 'b.' || 'b'); END$$;
CREATE FUNCTION pads(q text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE format('SELECT %3s, set_config(%L, ''1'', false)', 1, q); END$$;
CREATE FUNCTION selects() RETURNS void LANGUAGE plpgsql AS $$DECLARE q text; BEGIN
  EXECUTE format('SELECT %L', 'SELECT setseed(0)') INTO q; EXECUTE q; END$$;
SELECT formats('SELECT 1') --> replaceable,sets,draws,opaque search_path
SELECT appends('1') --> replaceable,sets,draws,opaque app.a
SELECT joins('1') --> replaceable,sets,draws,opaque app.a
SELECT locally(concat('app', '.a')) --> replaceable,sets_local,draws,opaque
SELECT binds('SELECT 1') --> replaceable,sets,draws,opaque app.a
SELECT assigns('1') --> replaceable,sets,draws,opaque app.a
SELECT seeds('1') --> replaceable,sticks,draws,opaque
SELECT computes('1') --> replaceable,sets_local,sets_computed,draws,opaque app.a
SELECT shifts('SELECT %L, ') --> replaceable,sets_local,sets_computed,draws,opaque app.a
SELECT pads('app.a') --> replaceable,sets_local,sets_computed,draws,opaque app.a
SELECT selects() --> replaceable,sticks,draws,opaque

-- A constant can name state that sticks, and a table with a trigger.
CREATE FUNCTION marks() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN SET m.del = 1; RETURN NULL; END';
CREATE TABLE "only" (a int); CREATE TRIGGER d AFTER DELETE ON "only" EXECUTE FUNCTION marks(); CREATE TABLE plain (a int);
DO $$BEGIN EXECUTE format('SELECT set_config(%L, %L, %L)', 'seed', 0, true); END$$ --> sticks
DO $$BEGIN EXECUTE format('SELECT set_config(%L, %L, false)', E'se\145d', 0); END$$ --> sticks
DO $$BEGIN EXECUTE format('SET %I = 0', 'SEED'); END$$ --> sticks
DO $$BEGIN EXECUTE format('SELECT %I(0)', 'setseed'); END$$ --> sticks
DO $$BEGIN EXECUTE 'SELECT set_config($1, $2, false)' USING 'seed', '0'; END$$ --> sticks
DO $$BEGIN EXECUTE format('SELECT %L, setseed(0), %L', E'\\', ''''); END$$ --> sticks
DO $$BEGIN EXECUTE format('SELECT %L AS %I', ''', setseed(0) --', '", setseed(0) --'); END$$ -->
DO $$BEGIN EXECUTE format('SELECT pg_create_physical_replication_slot(%L, %L, %L)', 'a', false, true); END$$ --> sticks
DO $$BEGIN EXECUTE format('DELETE FROM %I', 'only'); END$$ --> replaceable,sets m.del
DO $$BEGIN EXECUTE format('DELETE FROM %I', 'plain'); END$$ -->

-- These only look like constants.
CREATE PROCEDURE renames(INOUT n text) LANGUAGE sql AS $$SELECT 'app.b'$$;
DO $$BEGIN EXECUTE format('SELECT set_config(%L, ''0'', false)', 'se\145d'); END$$ --> sets_local,sets_computed
DO $$BEGIN EXECUTE format('SELECT set_config(%L, ''1'', false)', 'app.ab'::varchar(5)); END$$ --> sets_local,sets_computed
DO $$BEGIN EXECUTE format('SELECT set_config(%L, ''1'', false)', 'app.a' || current_user); END$$ --> sets_local,sets_computed
DO $$BEGIN EXECUTE format('SELECT set_config(%L, ''1'', %L)', 'app.a', true AND false); END$$ --> sets app.a
DO $$BEGIN EXECUTE format('SELECT set_config(%L, %L, false)', VARIADIC ARRAY['app.a', 'app.b']); END$$ --> sets_local,sets_computed
DO $$BEGIN EXECUTE 'SELECT set_config($1, $2, false)' USING CASE WHEN true THEN 'app.a' ELSE 'app.b' END, '1'; END$$ --> sets_local,sets_computed
DO $$BEGIN EXECUTE 'PREPARE p AS SELECT set_config($1, ''1'', false)' USING 'app.a'; END$$ --> sets_local,sets_computed,keeps
DO $$DECLARE n text := 'app.a'; BEGIN n := 'app.b'; EXECUTE format('SET %I = 1', n); END$$ --> sets_local,sets_computed
DO $$DECLARE n text := 'app.a'; i int; BEGIN EXECUTE 'SELECT 1, $1' USING 'app.b' INTO i, n; EXECUTE format('SET %I = 1', n); END$$ --> sets_local,sets_computed
DO $$DECLARE n text := 'app.a'; BEGIN CALL renames(n); EXECUTE format('SET %I = 1', n); END$$ --> replaceable,sets_local,sets_computed
DO $$DECLARE n text := 'app.a'; BEGIN FOR n IN SELECT 'app.b' LOOP EXECUTE format('SET %I = 1', n); END LOOP; END$$ --> sets_local,sets_computed
DO $$DECLARE n text := 'app.a'; o ALIAS FOR n; BEGIN o := 'app.b'; EXECUTE format('SET %I = 1', n); END$$ --> sets_local,sets_computed
DO $$DECLARE n CONSTANT text := 'app.a'; BEGIN DECLARE n text := 'app.b'; BEGIN EXECUTE format('SET %I = 1', n); END; END$$ --> sets_local,sets_computed

-- In code that cannot be read, a word that another word follows is no call.
CREATE FUNCTION enable() RETURNS void LANGUAGE sql AS 'SELECT setseed(0)';
CREATE FUNCTION alters(t text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'ALTER TABLE ' || t || ' ENABLE TRIGGER ALL'; END$$;
CREATE FUNCTION calls(t text) RETURNS void LANGUAGE plpgsql AS $$BEGIN EXECUTE 'SELECT enable /* */ () FROM ' || t; END$$;
CREATE FUNCTION names(t text) RETURNS void LANGUAGE plpgsql AS $$BEGIN t := coalesce(t, 'enable'); EXECUTE 'SELECT ' || t || '()'; END$$;
SELECT alters('t') --> replaceable,draws,opaque
SELECT calls('pg_am') --> replaceable,sticks,draws,opaque
SELECT names(NULL) --> replaceable,sticks,draws,opaque
