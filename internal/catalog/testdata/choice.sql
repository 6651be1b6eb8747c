CREATE TABLE users (id int PRIMARY KEY, name text, email text, version int, random int, counter int, scratch int, "update" int, "delete" int, born date, tags text[], doc jsonb);
INSERT INTO users VALUES (1, 'Ann', 'a@b', 1, 1, 1, 1, 1, 1, '2000-01-01', '{a}', '{"a": 1}');
CREATE TABLE "Orders" (id int, user_id int, total numeric, at timestamptz); CREATE TABLE pg_search_documents (a int); CREATE TABLE "größe" (a int);
CREATE UNLOGGED TABLE scratch (a int); CREATE SEQUENCE counter; CREATE TABLE values (a int);
CREATE FUNCTION email(int) RETURNS int LANGUAGE sql AS 'SELECT 1';
SELECT abalance FROM (SELECT 1 AS abalance) a WHERE abalance = 17; --> anywhere
SELECT "users"."id", "users"."email", "users"."version", "users"."random", "users"."counter", "users"."scratch" FROM "users" WHERE "users"."id" IN (1, 2) ORDER BY "users"."id" ASC LIMIT 21 --> anywhere
SELECT 1 AS "a" FROM "users" WHERE UPPER("users"."name"::text) LIKE UPPER('%a%') LIMIT 1 --> anywhere
SELECT COUNT(*) AS "__count", SUM("Orders"."total") FILTER (WHERE "Orders"."id" > 0) FROM "Orders" LEFT OUTER JOIN "users" ON ("Orders"."user_id" = "users"."id") --> anywhere
SELECT DATE_TRUNC('month', "at" AT TIME ZONE 'UTC'), EXTRACT(YEAR FROM "at"), STATEMENT_TIMESTAMP() > "at", now() > "at", current_date FROM "Orders" --> anywhere
SELECT "users".* FROM "users" WHERE ("users"."doc" -> 'a') = '1' AND tags @> ARRAY['a']::varchar(10)[]::text[] /*application:Shop,controller:users*/ --> anywhere
select u1_0.id,u1_0.version from public.users u1_0 where u1_0.name like '%A%' escape '\' order by u1_0.id offset 0 rows fetch first 10 rows only --> anywhere
select u1_0.id from users u1_0 where u1_0.name like 'A%' escape '\' or u1_0.email like 'a%' escape '\' --> anywhere
select u1_0.id from users u1_0 where u1_0.name like 'A%' escape '\' for update --> locks
SELECT '\', ' FROM scratch --' --> unreplicated_table
select x from (values (0)) d_(x), generate_series(1, 2) g(y), users u(a, b) --> anywhere
SELECT counter, scratch, email, update, delete FROM users ORDER BY counter, scratch --> anywhere
SELECT substring(name FROM counter FOR scratch), trim(both FROM email), counter IS NOT DISTINCT FROM scratch, age(born, born), 1 AS from FROM users --> anywhere
SELECT id FROM users GROUP BY id, counter WINDOW w AS (ORDER BY id), scratch AS () --> anywhere
SELECT DISTINCT ON (u.id) u.email FROM users u JOIN "Orders" ON ARRAY[u.id, counter] = ARRAY[1, scratch] --> anywhere
SELECT 'FROM scratch FOR UPDATE; nextval(1)', $$ random() $$ /* into */ -- delete from --> anywhere
WITH a AS (SELECT 1 AS x), b (y) AS NOT MATERIALIZED (TABLE a) SELECT * FROM a, b --> anywhere
WITH RECURSIVE r(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM r WHERE n < 3) SELECT * FROM r --> anywhere
(SELECT 1) UNION (SELECT a FROM pg_search_documents) UNION TABLE "größe" UNION SELECT a FROM values --> anywhere
VALUES (1, make_interval(days => 1)), (2, NULL) --> anywhere
SELECT xmin, ctid, current_user, current_setting('app.tenant', true), current_setting('TimeZone'::text) FROM ONLY users --> custom_setting
SELECT 1; SELECT 2 --> several_statements
SHOW port --> not_a_read
EXPLAIN SELECT 1 --> not_a_read
UPDATE users SET id = 1 --> not_a_read
/* fencepost: primary */ SELECT 1 --> comment
SELECT 1; /* app:shop,Fencepost:PRIMARY */ --> comment
SELECT '/* fencepost: primary */' --> anywhere
SELECT 1into x --> unreadable
SELECT 'a --> unreadable
SELECT * FROM users FOR UPDATE --> locks
SELECT * FROM (SELECT * FROM users FOR NO KEY UPDATE SKIP LOCKED) u --> locks
(TABLE users) FOR KEY SHARE --> locks
SELECT * FROM users FOR /**/ SHARE --> locks
SELECT pg_try_advisory_xact_lock(1) --> locks
SELECT * INTO copied FROM users --> writes
WITH gone AS (DELETE FROM users RETURNING *) SELECT * FROM gone --> writes
WITH a AS (SELECT 1) UPDATE ONLY users u SET id = 1 --> writes
WITH a AS (INSERT INTO users (id) VALUES (2)) SELECT 1 --> writes
SELECT pg_notify('a', 'b') --> writes
SELECT nextval('counter') --> sequence
SELECT ('counter'::regclass).nextval --> sequence
SELECT last_value FROM counter --> sequence
SELECT "pg_catalog"."random" /**/ () --> volatile_function
SELECT * FROM users TABLESAMPLE system (10) --> volatile_function
SELECT g.pg_sleep FROM generate_series(0, 0) g --> volatile_function
SELECT g.email FROM generate_series(0, 0) g --> volatile_function
SELECT DISTINCT ON (id) email(id) FROM users --> volatile_function
SELECT 1 FROM users JOIN "Orders" ON (counter) OPERATOR(pg_catalog.=) email(1) --> volatile_function
SELECT set_config('app.tenant', '1', true) --> volatile_function
SELECT * FROM users, LATERAL (TABLE scratch) s --> unreplicated_table
SELECT * FROM ((users JOIN ONLY (public.scratch) ON true)) --> unreplicated_table
SELECT * FROM users JOIN "Orders" ON collation for (name) IS DISTINCT FROM 'a', scratch --> unreplicated_table
SELECT * FROM users u JOIN "Orders" o USING (id), ROWS FROM (unnest(tags)) WITH ORDINALITY t(a, b), U&"scr\0061tch" s --> unreplicated_table
SELECT extract(year FROM (SELECT now() FROM scratch)) --> unreplicated_table
SELECT 1 UNION TABLE scratch --> unreplicated_table
SELECT count(*) FROM pg_stat_activity --> server_state
SELECT * FROM information_schema.tables --> server_state
SELECT pg_is_in_recovery(), 1 --> server_state
SELECT inet_server_port() --> server_state
SELECT txid_current() --> server_state
SELECT pg_walfile_name('0/1') --> server_state
SELECT version() --> server_state
SELECT age(xmin) FROM users --> server_state
SELECT cmin FROM users --> server_state
SELECT system_user --> server_state
SELECT "system_user", u.system_user FROM (SELECT 1 AS "system_user") u --> anywhere
SELECT current_setting('transaction_read_only') --> server_state
SELECT current_setting('app.x' || '') --> server_state
SELECT current_setting('pg_stat_statements.max', true) --> server_state
SELECT query_to_xml('SELECT 1', true, true, '') --> unknown_object
SELECT * FROM made_a_moment_ago --> unknown_object
SELECT * FROM users JOIN made_a_moment_ago ON true --> unknown_object
WITH made AS (SELECT * FROM made) SELECT * FROM made --> unknown_object
SELECT * FROM pg_temp.users --> unknown_object
SELECT * FROM new_tenant.users --> unknown_object
SELECT made_a_moment_ago(1) --> unknown_object
SELECT public.lower('a') --> unknown_object
SELECT 1 <<<>>> 2 --> unknown_object

CREATE TABLE plain (a int); CREATE UNLOGGED TABLE scratch (a int); CREATE SEQUENCE counter;
CREATE TABLE whole (a int) PARTITION BY LIST (a); CREATE TABLE part PARTITION OF whole FOR VALUES IN (1); CREATE TABLE sound (a int) PARTITION BY LIST (a);
CREATE TABLE middle PARTITION OF whole DEFAULT PARTITION BY LIST (a); CREATE UNLOGGED TABLE leaf PARTITION OF middle DEFAULT; CREATE TABLE one PARTITION OF sound DEFAULT;
CREATE FOREIGN DATA WRAPPER nowhere; CREATE SERVER far FOREIGN DATA WRAPPER nowhere; CREATE TABLE parent (a int); CREATE FOREIGN TABLE heir () INHERITS (parent) SERVER far;
CREATE TABLE busy (id serial PRIMARY KEY, r float DEFAULT random() CHECK (r < random() + 1)); CREATE INDEX ON whole (a);
CREATE RULE noisy AS ON INSERT TO busy DO ALSO INSERT INTO scratch VALUES (1);
CREATE VIEW fine AS SELECT a, now() > '2000-01-01' AS late, lower(a::text), sum(a) OVER (ORDER BY a RANGE 1 PRECEDING), json_agg(a) OVER () FROM plain;
CREATE VIEW v1 AS SELECT * FROM scratch; CREATE VIEW v2 AS SELECT * FROM plain WHERE EXISTS (SELECT FROM v1); CREATE MATERIALIZED VIEW stored AS SELECT random(), * FROM v1;
CREATE VIEW locking AS SELECT * FROM plain FOR SHARE; CREATE VIEW drawing AS SELECT nextval('counter'); CREATE VIEW dice AS SELECT random();
CREATE VIEW sessions AS SELECT pid FROM pg_stat_activity; CREATE VIEW port AS SELECT current_setting('port'); CREATE VIEW wal AS SELECT pg_walfile_name('0/1');
CREATE VIEW sampled AS SELECT * FROM plain TABLESAMPLE bernoulli (1); CREATE VIEW aged AS SELECT age(xmin) FROM plain; CREATE VIEW commands AS SELECT cmin FROM plain;
CREATE VIEW named AS SELECT current_setting(a::text) FROM plain;
CREATE TABLE tenants (t text); ALTER TABLE tenants ENABLE ROW LEVEL SECURITY;
CREATE POLICY p ON tenants USING (t = current_setting('app.tenant') OR t = current_setting('app.other'::varchar, true)) WITH CHECK (random() < 1);
CREATE POLICY d ON tenants FOR DELETE USING (random() < 1);
CREATE TABLE guarded (a int); ALTER TABLE guarded ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON guarded FOR SELECT USING (a IN (TABLE scratch));
CREATE TABLE open (a int); CREATE POLICY p ON open USING (a IN (TABLE scratch));
SELECT * FROM part, sound, busy, fine, stored, open --> anywhere
SELECT * FROM tenants --> custom_setting
TABLE whole --> unreplicated_table
TABLE parent --> unreplicated_table
TABLE v2 --> unreplicated_table
TABLE guarded --> unreplicated_table
TABLE locking --> locks
TABLE drawing --> sequence
TABLE dice --> volatile_function
TABLE sampled --> volatile_function
TABLE sessions --> server_state
TABLE port --> server_state
TABLE named --> server_state
TABLE wal --> server_state
TABLE aged --> server_state
TABLE commands --> server_state

CREATE TABLE plain (a int); CREATE UNLOGGED TABLE scratch (a int); CREATE SEQUENCE counter;
CREATE FUNCTION tenant() RETURNS text STABLE LANGUAGE sql AS $$SELECT nullif(current_setting('app.tenant', true), '')$$;
CREATE FUNCTION total(n int) RETURNS int STABLE LANGUAGE plpgsql AS $$DECLARE r plain%ROWTYPE; key numeric(9, 2); scratch int := 0; BEGIN
  FOR r IN SELECT * FROM plain p WHERE p.a > n LOOP scratch := scratch + r.a; END LOOP; SELECT count(*), 1 INTO key, scratch FROM plain;
  FOR key IN 1..2 LOOP PERFORM tenant(); END LOOP; IF (n > 0) THEN RETURN total(n - 1); END IF; RETURN (scratch); END$$;
CREATE FUNCTION unmarked() RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION liar() RETURNS bigint IMMUTABLE LANGUAGE sql AS $$SELECT nextval('counter')$$;
CREATE FUNCTION deep() RETURNS bigint STABLE LANGUAGE plpgsql AS 'BEGIN RETURN liar(); END';
CREATE FUNCTION peek() RETURNS int STABLE LANGUAGE plpgsql AS 'DECLARE x int; BEGIN x := a FROM scratch; RETURN x; END';
CREATE FUNCTION dynamic(t text) RETURNS void STABLE LANGUAGE plpgsql AS 'BEGIN EXECUTE t; END';
CREATE FUNCTION early() RETURNS void STABLE LANGUAGE plpgsql AS 'BEGIN PERFORM FROM not_yet; END';
CREATE FUNCTION writer() RETURNS void STABLE LANGUAGE plpgsql AS 'BEGIN INSERT INTO plain VALUES (1); END';
CREATE FUNCTION port() RETURNS text STABLE LANGUAGE sql AS $$SELECT current_setting('port')$$;
CREATE FUNCTION optional(a float DEFAULT random()) RETURNS float IMMUTABLE LANGUAGE sql AS 'SELECT a';
CREATE FUNCTION pid() RETURNS int IMMUTABLE LANGUAGE internal AS 'pg_backend_pid';
CREATE FUNCTION field(plain) RETURNS int STABLE LANGUAGE sql AS 'SELECT unmarked()'; CREATE FUNCTION "join"(int) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE FUNCTION step(int, int) RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE AGGREGATE wild(int) (sfunc = step, stype = int);
CREATE AGGREGATE tame(int) (sfunc = int4pl, stype = int); CREATE OPERATOR ### (function = step, leftarg = int, rightarg = int);
CREATE OPERATOR #+# (function = int4pl, leftarg = int, rightarg = int); CREATE VIEW operated AS SELECT 1 ### 2;
CREATE DOMAIN email AS text CHECK (unmarked() = 1); CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE TABLE typed (p positive, email text);
CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE moods (m mood); CREATE FUNCTION score(mood) RETURNS int LANGUAGE sql AS 'SELECT 1';
CREATE CAST (mood AS int) WITH FUNCTION score AS IMPLICIT; CREATE TABLE mails (m email[]);
CREATE EXTENSION citext; CREATE EXTENSION pg_trgm; CREATE EXTENSION unaccent; CREATE EXTENSION tablefunc; CREATE TABLE people (n citext);
SELECT total(1) --> custom_setting
SELECT tame(a), 1 #+# 2, 1::positive FROM plain --> anywhere
SELECT tenant() --> custom_setting
SELECT email, t.email AS email FROM typed t WHERE email = 'a' ORDER BY email --> anywhere
SELECT unaccent(n::text), similarity(n, 'a') FROM people WHERE n = 'a' AND n LIKE 'a' AND n::text % 'a' AND n IN ('a') --> anywhere
SELECT unmarked() --> volatile_function
SELECT liar() --> sequence
SELECT * FROM deep() --> sequence
SELECT peek() --> unreplicated_table
SELECT dynamic('SELECT 1') --> unknown_object
SELECT early() --> unknown_object
SELECT * FROM crosstab('') AS t(a int) --> unknown_object
SELECT writer() --> writes
SELECT port() --> server_state
SELECT pid() --> server_state
SELECT optional() --> volatile_function
SELECT p.field FROM plain p --> volatile_function
SELECT join(1) --> volatile_function
SELECT wild(1) --> volatile_function
SELECT 1 ### 2 --> volatile_function
TABLE operated --> volatile_function
SELECT 'a'::public.email --> volatile_function
SELECT CAST('a' AS email) --> volatile_function
SELECT email 'a' --> volatile_function
SELECT * FROM json_to_record('{}') AS r(a email) --> volatile_function
SELECT m = '{a}' FROM mails --> volatile_function
SELECT m + 1 FROM moods --> volatile_function

-- from 14
CREATE UNLOGGED TABLE scratch (a int); CREATE TABLE plain (a int);
CREATE FUNCTION atomic() RETURNS int STABLE BEGIN ATOMIC SELECT a FROM scratch; END; CREATE FUNCTION simple() RETURNS int STABLE RETURN (SELECT a FROM plain);
SELECT atomic() --> unreplicated_table
SELECT simple() --> anywhere
SELECT 1 distinct FROM scratch --> unreplicated_table

CREATE FUNCTION same(point, point) RETURNS bool LANGUAGE sql AS 'SELECT true'; CREATE OPERATOR = (function = same, leftarg = point, rightarg = point);
SELECT 1 < 2 --> anywhere
SELECT point(1, 1) IN (point(1, 1)) --> volatile_function
SELECT CASE point(1, 1) WHEN point(1, 1) THEN 1 END --> volatile_function
SELECT point(1, 1) IS DISTINCT FROM point(1, 1) --> volatile_function

CREATE FUNCTION odd(point) RETURNS int LANGUAGE sql AS 'SELECT 1'; CREATE CAST (point AS int) WITH FUNCTION odd AS IMPLICIT;
SELECT abs(point(1, 1)) --> volatile_function
