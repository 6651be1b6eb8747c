package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// migratedSchema has code in the places to which an ALTER TABLE could lead. The table books has none, and neither have its columns.
const migratedSchema = `DROP SCHEMA public CASCADE; CREATE SCHEMA public;
	CREATE FUNCTION leave(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM set_config(''app.x'', ''1'', false); RETURN 1; END';
	CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN SET app.trigger = 1; RETURN NULL; END';
	CREATE DOMAIN checked AS int CHECK (leave(VALUE) = 1); CREATE DOMAIN defaulted AS int DEFAULT leave(1);
	CREATE TABLE authors (id bigint PRIMARY KEY); CREATE TABLE books (id int, title varchar(9), price money, at timestamp);
	CREATE TABLE audited (id serial, author bigint, a checked, b defaulted DEFAULT 1, c int DEFAULT leave(1), d int CONSTRAINT k CHECK (leave(d) = 1));
	CREATE TRIGGER fire AFTER UPDATE OR DELETE OR TRUNCATE ON audited EXECUTE FUNCTION fire();
	CREATE VIEW shown AS SELECT id, c, leave(author::int) FROM audited;
	CREATE TABLE whole (id int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF whole DEFAULT;
	CREATE TABLE parent (id int); CREATE TABLE child () INHERITS (parent);
	CREATE TRIGGER fire AFTER UPDATE ON child EXECUTE FUNCTION fire(); CREATE TRIGGER fire AFTER UPDATE ON part EXECUTE FUNCTION fire();`

// shadowingSchema adds a domain and a row type that search_path finds instead of built-in types.
const shadowingSchema = `CREATE FUNCTION lock() RETURNS bool LANGUAGE sql AS 'SELECT pg_try_advisory_lock(1)';
	CREATE DOMAIN text AS varchar CHECK (lock()) DEFAULT lastval(); CREATE TABLE date (a checked); SET search_path = public, pg_catalog`

// The statements with quoted names have the forms that Django 3.2 and 5.2 and Active Record 6.1 send. Each list runs in its order.
var (
	// unnoticedDDL does not even change the checksums, so the next routine check fetches nothing.
	unnoticedDDL = lines(`ALTER TABLE books ADD COLUMN c int
		ALTER TABLE "books" ADD COLUMN "a" integer NULL
		ALTER TABLE "books" ADD COLUMN "m" varchar(50) NULL; CREATE INDEX "books_m_like" ON "books" ("m" varchar_pattern_ops)
		ALTER TABLE "books" ADD COLUMN "v" varchar(5) COLLATE "C" NULL
		ALTER TABLE "books" ADD COLUMN "b" integer DEFAULT 0 NOT NULL; ALTER TABLE "books" ALTER COLUMN "b" DROP DEFAULT
		ALTER TABLE "books" ADD "c1" character varying, ADD "c2" text, ADD "c3" bigint, ADD "c4" float, ADD "c5" decimal, ADD "c6" timestamp
		ALTER TABLE "books" ADD "c7" time, ADD "c8" date, ADD "c9" bytea, ADD "c10" boolean, ADD "c11" json, ADD "c12" jsonb, ADD "c13" uuid
		ALTER TABLE "books" ADD "c14" inet, ADD "c15" interval, ADD "c16" timestamptz, ADD "c17" smallint, ADD "c18" real, ADD "c19" char(2)
		ALTER TABLE "books" ADD "created_at" timestamp(6) NOT NULL, ADD "updated_at" timestamp(6) without time zone NOT NULL
		ALTER TABLE "books" RENAME COLUMN "a" TO "aa"
		ALTER TABLE "books" ALTER COLUMN "aa" SET NOT NULL, ALTER COLUMN "b" DROP NOT NULL
		ALTER TABLE "books" ADD CONSTRAINT "books_uniq" UNIQUE ("aa", "b")
		ALTER TABLE "books" DROP CONSTRAINT "books_uniq"
		ALTER TABLE "books" DROP COLUMN "c1" CASCADE
		ALTER TABLE "books" ADD "x" character varying, DROP COLUMN "c2", ADD "y" timestamp(6) NOT NULL
		alter table if exists only public.books add /* serial */ if not exists serial int[3][] primary key, drop if exists gone restrict;
		ALTER TABLE audited ADD e text; ALTER TABLE audited RENAME c TO leave
		ALTER TABLE whole ADD c int; ALTER TABLE parent ADD c int
		ALTER TABLE shown RENAME COLUMN leave TO other
		DO $$BEGIN EXECUTE format('ALTER TABLE %I ADD %I int', 'books', 'dynamic'); END$$`)

	// constantDefaults change the checksums, because the check does not look into defaults.
	constantDefaults = lines(`ALTER TABLE "books" ADD COLUMN "d1" text DEFAULT 'it''s' NOT NULL
		ALTER TABLE "books" ADD COLUMN "d2" varchar(20) DEFAULT '' NOT NULL
		ALTER TABLE "books" ADD COLUMN "d3" boolean DEFAULT false NOT NULL
		ALTER TABLE "books" ADD COLUMN "d4" timestamp with time zone DEFAULT '2027-01-04T21:00:26.229339+00:00'::timestamptz NOT NULL
		ALTER TABLE "books" ADD COLUMN "d5" date DEFAULT '2027-01-04'::date NOT NULL
		ALTER TABLE "books" ADD COLUMN "d6" numeric(8, 2) DEFAULT  -1.5 NOT NULL
		ALTER TABLE "books" ADD COLUMN "d7" double precision DEFAULT  -1.5 NOT NULL
		ALTER TABLE "books" ADD COLUMN "d8" uuid DEFAULT '36d9371a-cf56-4a65-bb96-5c6e6586d90b'::uuid NOT NULL UNIQUE
		ALTER TABLE "books" ADD COLUMN "d9" jsonb DEFAULT '{}'::jsonb NOT NULL
		ALTER TABLE "books" ADD COLUMN "d10" bytea DEFAULT '\x'::bytea NOT NULL
		ALTER TABLE "books" ADD COLUMN "d11" interval DEFAULT '1 days 0.000000 seconds'::interval NOT NULL
		ALTER TABLE "books" ADD COLUMN "d12" varchar(5)[] DEFAULT '{}' NOT NULL
		ALTER TABLE "books" ADD "d13" character varying[] DEFAULT '{}', ADD "d14" bigint DEFAULT 0, ADD "d15" boolean DEFAULT TRUE
		ALTER TABLE "books" ADD "d16" timestamp DEFAULT CURRENT_TIMESTAMP
		ALTER TABLE "books" ALTER COLUMN "title" SET DEFAULT 'x', ALTER COLUMN "title" SET NOT NULL
		ALTER TABLE "books" ALTER COLUMN "title" DROP DEFAULT
		ALTER TABLE books ALTER price SET DEFAULT 1, ALTER at SET DEFAULT 'now'::timestamptz, ALTER title SET DEFAULT CURRENT_TIMESTAMP
		ALTER TABLE books ALTER title SET DEFAULT NULL
		ALTER TABLE audited ALTER a SET DEFAULT 1, ALTER b DROP DEFAULT
		ALTER TABLE shown ALTER id SET DEFAULT 1; ALTER TABLE whole ALTER id SET DEFAULT 1`)

	// shadowedDDL runs in shadowingSchema.
	shadowedDDL = lines(`ALTER TABLE books ADD s1 text
		ALTER TABLE authors ADD s2 text[], ADD s3 date
		ALTER TABLE parent ADD s4 varchar DEFAULT ''::text`)

	// removingDDL may leave less code than before. It needs the foreign key of checkPlainDDL.
	removingDDL = lines(`ALTER TABLE "audited" VALIDATE CONSTRAINT "fk"
		SET CONSTRAINTS "fk" IMMEDIATE; ALTER TABLE "audited" DROP CONSTRAINT "fk"
		ALTER TABLE "audited" DROP CONSTRAINT "k"
		ALTER TABLE "audited" ALTER COLUMN "id" DROP DEFAULT, ALTER COLUMN "c" SET DEFAULT 1
		ALTER TABLE "audited" DROP COLUMN "a" CASCADE, DROP COLUMN "b" CASCADE
		ALTER TABLE "audited" DROP COLUMN "author" CASCADE`)
)

// doubtfulDDL looks like plain DDL, but really adds code. The statement before the bar, if there is one, runs before the first read.
var doubtfulDDL = lines(`ALTER TABLE books ADD c checked
	ALTER TABLE books ADD c int, ADD d defaulted
	ALTER TABLE books ADD c int; ALTER TABLE books ADD d checked[]
	ALTER TABLE books ADD c audited
	CREATE DOMAIN "integer" AS checked | ALTER TABLE books ADD c "integer"
	CREATE DOMAIN double AS checked | ALTER TABLE books ADD c double
	CREATE SCHEMA text; CREATE DOMAIN text.d AS checked | ALTER TABLE books ADD c text.d
	ALTER TABLE books ADD c serial
	ALTER TABLE "books" ADD COLUMN "c" bigint NOT NULL PRIMARY KEY GENERATED BY DEFAULT AS IDENTITY
	ALTER TABLE books ADD c int GENERATED ALWAYS AS (leave(id)) STORED
	ALTER TABLE books ADD c int DEFAULT leave(1)
	ALTER TABLE books ADD c int DEFAULT 1 + leave(1)
	ALTER TABLE books ADD c int DEFAULT '1'::checked
	ALTER TABLE books ADD c int DEFAULT '1'::int::checked
	ALTER TABLE books ALTER id SET DEFAULT -1::checked
	ALTER TABLE books ADD c int NOT NULL CHECK (leave(c) = 1)
	ALTER TABLE books ADD UNIQUE (id), ADD CHECK (leave(id) = 1)
	CREATE FUNCTION now() RETURNS int LANGUAGE sql AS 'SELECT leave(1)' | ALTER TABLE books ADD c int DEFAULT now()
	CREATE OPERATOR + (function = leave, rightarg = int) | ALTER TABLE books ADD c int DEFAULT +1
	ALTER TABLE "audited" ADD CONSTRAINT "fk" FOREIGN KEY ("author") REFERENCES "authors" ("id") DEFERRABLE INITIALLY DEFERRED
	ALTER TABLE audited ADD e bigint NULL REFERENCES authors ON DELETE CASCADE
	CREATE FUNCTION leave(varchar) RETURNS int LANGUAGE sql AS 'SELECT 1'; ALTER TABLE books ADD c varchar CHECK (leave(c) = 1); ` +
	`CREATE FUNCTION leave(text) RETURNS int LANGUAGE sql AS 'SELECT leave(1)' | ALTER TABLE "books" ALTER COLUMN "c" TYPE text
	ALTER TABLE "audited" RENAME TO "renamed"
	ALTER INDEX "audited" RENAME TO "renamed"
	ALTER TABLE books ADD c int, SET UNLOGGED
	ALTER TABLE audited ADD e int, INHERIT parent
	ALTER TABLE audited DISABLE TRIGGER fire | ALTER TABLE audited ADD e int, ENABLE TRIGGER fire
	CREATE POLICY p ON books USING (leave(id) = 1) | ALTER TABLE books ADD c int, ENABLE ROW LEVEL SECURITY
	ALTER SEQUENCE audited_id_seq RESTART CACHE 2`)

func lines(text string) (all []string) {
	for line := range strings.Lines(text) {
		all = append(all, strings.TrimSpace(line))
	}
	return all
}

// catalogAnswer is what a catalog says about one statement.
type catalogAnswer struct {
	sql    string
	reach  SideEffects
	reason NeedsPrimaryReason
}

// answersOf returns what a catalog says about each use of the relations in migratedSchema, and about the whole database.
func answersOf(c *Catalog) (answers []catalogAnswer) {
	var chooser ReadClassifier
	for _, form := range []string{"TABLE #", "INSERT INTO # DEFAULT VALUES", "UPDATE # SET id = 1", "UPDATE # SET id = DEFAULT", "DELETE FROM #",
		"TRUNCATE # CASCADE", "SELECT NULL::#", "REINDEX TABLE #"} {
		for _, name := range strings.Fields("books authors audited shown whole part parent child renamed") {
			sql := strings.ReplaceAll(form, "#", name)
			answers = append(answers, catalogAnswer{sql, c.IndirectEffectsOf([]byte(sql)), chooser.Classify(c, []byte(sql))})
		}
	}
	database := fmt.Sprintf("cached sequences: %t, custom plans: %t", c.MayHaveCachedSequences(), c.NeedsCustomPlans())
	return append(answers, catalogAnswer{sql: database, reach: c.UnionOfAllEffects()})
}

// covers reports whether a is at least as cautious as other. A relation that is gone needs no caution.
func (a catalogAnswer) covers(other catalogAnswer, mayBeGone bool) bool {
	coversReason := a.reason >= other.reason || mayBeGone && other.reason == UsesUnknownObject
	return a.sql == other.sql && other.reach.Flags&^a.reach.Flags == 0 && isSubset(other.reach.ChangedSettings, a.reach.ChangedSettings) && coversReason
}

func checkPlainDDL(s *server) {
	s.forReads = true
	s.exec(migratedSchema)
	c := s.look(nil)
	for _, ddl := range unnoticedDDL {
		if next := s.runPlainDDL(c, ddl, false); next != c {
			s.Errorf("%s has changed the checksums", ddl)
		}
	}
	for _, ddl := range constantDefaults {
		c = s.runPlainDDL(c, ddl, false)
	}
	// Each read above has relied on the checksums.
	s.compareAnswers("a full read", c, s.look(nil), false)

	s.exec(migratedSchema, "ALTER TABLE audited ADD CONSTRAINT fk FOREIGN KEY (author) REFERENCES authors ON DELETE CASCADE DEFERRABLE NOT VALID")
	c = s.look(c)
	for _, ddl := range removingDDL {
		c = s.runPlainDDL(c, ddl, true)
	}

	s.exec(migratedSchema, shadowingSchema)
	c = s.look(c)
	for _, ddl := range shadowedDDL {
		c = s.runPlainDDL(c, ddl, false)
	}
}

// runPlainDDL runs a statement that must leave the catalog current, and returns the next catalog.
func (s *server) runPlainDDL(before *Catalog, ddl string, mayRemoveCode bool) *Catalog {
	s.Helper()
	if before.IndirectEffectsOf([]byte(ddl)).Flags&RunsDDL != 0 {
		s.Errorf("%s outdates the catalog", ddl)
	}
	s.exec(ddl)
	after := s.look(before)
	s.compareAnswers(ddl, before, after, mayRemoveCode)
	return after
}

func (s *server) compareAnswers(event string, before, after *Catalog, mayRemoveCode bool) {
	s.Helper()
	now := answersOf(after)
	for i, was := range answersOf(before) {
		if !was.covers(now[i], mayRemoveCode) || !mayRemoveCode && !now[i].covers(was, false) {
			s.Errorf("%s: %s was %v (%#x), %v, and is %v (%#x), %v", event, was.sql,
				was.reach, uint64(was.reach.Flags), was.reason, now[i].reach, uint64(now[i].reach.Flags), now[i].reason)
		}
	}
}

func checkDoubtfulDDL(s *server) {
	s.forReads = true
	s.exec("SET search_path = public, pg_catalog")
	var c *Catalog
	for _, line := range doubtfulDDL {
		steps := strings.Split(line, " | ")
		preparation, ddl := steps[:len(steps)-1], steps[len(steps)-1]
		s.exec(migratedSchema)
		s.exec(preparation...)
		c = s.look(c)
		if c.IndirectEffectsOf([]byte(ddl)).Flags&RunsDDL == 0 {
			s.Errorf("%s leaves the catalog current", ddl)
		}
		before := answersOf(c)
		s.exec(ddl)
		c = s.look(c)
		if slices.EqualFunc(before, answersOf(c), func(was, now catalogAnswer) bool { return was.covers(now, false) }) {
			s.Errorf("%s has added nothing that the test can see", ddl)
		}
	}
}

func TestAlterTableWithAnEventTrigger(t *testing.T) {
	for body, want := range map[string]EffectFlags{
		"NOTIFY schema":                     0,
		"CREATE TRIGGER g AFTER INSERT ...": RunsDDL,
		"EXECUTE built":                     RunsDDL,
	} {
		c := of(t, "P|16384|f|2200|99", "V|16385|e|16384|f", "X|f|16384|7|16384|||BEGIN "+body+"; END")
		if got := c.IndirectEffectsOf([]byte("ALTER TABLE t ADD c int")).Flags & RunsDDL; got != want {
			t.Errorf("%s: %q, want %q", body, got, want)
		}
		// The second statement may fire a trigger that the event trigger has just created.
		if got := c.IndirectEffectsOf([]byte("ALTER TABLE t ADD c int; DELETE FROM t")).Flags; (got&RunsOpaqueCode != 0) != (want != 0) {
			t.Errorf("%s, and a second statement: %q", body, got)
		}
	}
}

func TestAlterTableThatCannotBeRead(t *testing.T) {
	for _, ddl := range []string{
		`ALTER TABLE t ADD c text DEFAULT '\' || ', ADD d checked --'`,
		`ALTER TABLE t SET (a = '\', b = '), ADD d checked --')`,
		`DO $$BEGIN EXECUTE format('ALTER TABLE t ADD c %I', x); END$$`,
		`DO $$BEGIN EXECUTE format('ALTER TABLE t ADD c int DEFAULT %s', x); END$$`,
		"ALTER TABLE t ADD c numeric(", "ALTER TABLE t ADD c int,", "ALTER TABLE t DROP",
	} {
		if of(t).IndirectEffectsOf([]byte(ddl)).Flags&RunsDDL == 0 {
			t.Errorf("%s leaves the catalog current", ddl)
		}
	}
}
