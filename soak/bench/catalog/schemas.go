package main

import (
	"fmt"
	"strings"
)

// schema says what a server contains.
type schema struct {
	// what names the contents, or the things that fullSize counts.
	what string
	// fullSize is the size at scale 1. It is 0 for a schema that does not scale.
	fullSize int
	// base is the SQL that runs first.
	base string
	// parts returns transactions that can run at the same time, after base. It may be nil.
	parts func(size int) []string
	// isCopied says that the size is a number of databases, which are copies of the first.
	isCopied bool
	// settings are for postgresql.conf.
	settings map[string]string
}

func (s *schema) describe(o options) string {
	if s.fullSize == 0 {
		return s.what
	}
	return fmt.Sprint(o.scaled(s.fullSize), " ", s.what)
}

// Every database has a table without any code, for clients that have nothing to do with the rest of the schema.
const (
	plainTable = `CREATE TABLE plain (id int PRIMARY KEY, n int); INSERT INTO plain VALUES (1, 1)`
	plainRead  = `SELECT n FROM plain WHERE id = 1`
)

var (
	tenantSchema   = schema{what: "tenants", fullSize: 5000, parts: createTenants}
	databaseSchema = schema{what: "databases", fullSize: 1000, base: createTenant(0), isCopied: true}
)

const tablesPerTenant = 20

func createTenants(size int) (parts []string) {
	for tenant := range size {
		parts = append(parts, createTenant(tenant))
	}
	return parts
}

// createTenant gives each tenant a function with a different body. The name of its sequence looks like that of a custom setting.
func createTenant(tenant int) string {
	var sql strings.Builder
	fmt.Fprintf(&sql, `CREATE SCHEMA t%[1]d;
		CREATE SEQUENCE t%[1]d.audit_seq;
		CREATE TABLE t%[1]d.audit (id bigint, source name);
		CREATE FUNCTION t%[1]d.audit_row() RETURNS trigger LANGUAGE plpgsql AS $$
		BEGIN
			EXECUTE 'INSERT INTO ' || TG_ARGV[0] || ' VALUES ($1, $2)' USING nextval('t%[1]d.audit_seq'), TG_TABLE_NAME;
			RETURN NEW;
		END $$;`, tenant)
	for table := range tablesPerTenant {
		fmt.Fprintf(&sql, `CREATE TABLE t%[1]d.table%[2]d (id int PRIMARY KEY, n int, created timestamptz DEFAULT now());
			CREATE TRIGGER audit AFTER INSERT OR UPDATE ON t%[1]d.table%[2]d
			FOR EACH ROW EXECUTE FUNCTION t%[1]d.audit_row('t%[1]d.audit');`, tenant, table)
	}
	return sql.String()
}

func writeToTenant(tenant int) string {
	return fmt.Sprintf(`INSERT INTO t%d.table0 AS t VALUES (1, 1) ON CONFLICT (id) DO UPDATE SET n = t.n + 1`, tenant)
}

var partitionSchema = schema{what: "partitions", fullSize: 10000, parts: createPartitions, base: `
	CREATE TABLE events (day int, n int CHECK (n > 0), created timestamptz DEFAULT now()) PARTITION BY RANGE (day);
	CREATE INDEX ON events (created);
	CREATE FUNCTION check_event() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ASSERT NEW.created <= now(); RETURN NEW; END $$;
	CREATE TRIGGER check_event AFTER INSERT ON events FOR EACH ROW EXECUTE FUNCTION check_event()`}

// createPartitions uses two levels, because the time to add a partition grows with the number of its siblings.
func createPartitions(size int) (parts []string) {
	const siblings = 100
	for first := 0; first < size; first += siblings {
		end := min(first+siblings, size)
		var sql strings.Builder
		fmt.Fprintf(&sql, `CREATE TABLE events_from%[1]d PARTITION OF events FOR VALUES FROM (%[1]d) TO (%[2]d) PARTITION BY LIST (day);`, first, end)
		for day := first; day < end; day++ {
			fmt.Fprintf(&sql, `CREATE TABLE events%[1]d PARTITION OF events_from%[2]d FOR VALUES IN (%[1]d);`, day, first)
		}
		parts = append(parts, sql.String())
	}
	return parts
}

func writeToPartition(day int) string { return fmt.Sprintf(`INSERT INTO events VALUES (%d, 1)`, day) }

// voteSchema has a trigger with statements whose plans are worth keeping.
var voteSchema = schema{what: "a pure IMMUTABLE function and a harmless trigger", base: `
	CREATE TABLE authors (id int PRIMARY KEY, score int);
	CREATE TABLE posts (id int PRIMARY KEY, author int REFERENCES authors, title text, score int, rank float8);
	CREATE TABLE votes (post int PRIMARY KEY REFERENCES posts, score int);
	INSERT INTO authors SELECT i, 0 FROM generate_series(0, 999) AS i;
	INSERT INTO posts SELECT id, id, 'post ' || id, 0, 0 FROM authors;
	INSERT INTO votes SELECT id, 1 FROM posts;
	ANALYZE authors, posts, votes;
	CREATE FUNCTION post_rank(score int, title text) RETURNS float8 IMMUTABLE LANGUAGE plpgsql AS $$
	BEGIN
		RETURN score / (1.0 + length(title));
	END $$;
	CREATE FUNCTION count_vote() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN
		UPDATE posts SET score = score + NEW.score, rank = post_rank(score + NEW.score, title) WHERE id = NEW.post;
		UPDATE authors AS a SET score = a.score + NEW.score FROM posts AS p WHERE p.id = NEW.post AND a.id = p.author;
		RETURN NEW;
	END $$;
	CREATE TRIGGER count_vote AFTER UPDATE ON votes FOR EACH ROW EXECUTE FUNCTION count_vote()`}

// foreignLocks does not scale, because taking the locks costs next to no time.
const foreignLocks = 50000

// lockSchema has two functions after which Fencepost must check the session.
var lockSchema = schema{
	what:     fmt.Sprint(foreignLocks, " locks of another session"),
	settings: map[string]string{"max_locks_per_transaction": "512"},
	base: `
	CREATE FUNCTION run_dynamic(command text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN EXECUTE command; END $$;
	CREATE FUNCTION lock_briefly(id int) RETURNS void LANGUAGE plpgsql AS $$
	BEGIN
		PERFORM pg_advisory_lock(1, id);
		PERFORM pg_advisory_unlock(1, id);
	END $$`,
}
