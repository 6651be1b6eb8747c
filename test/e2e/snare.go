package e2e

import (
	"bytes"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"fencepost/soak/rig/pgcluster"
)

// Snare is a network that ends a connection in place of the server's answer to a certain request.
type Snare struct {
	mu    sync.Mutex
	words []string     // of the requests to catch, in order; ^ is the beginning
	Spare atomic.Int64 // so many bytes of the answer still pass
}

// Set arms the snare for requests that contain these words, and returns the words that were still armed.
func (s *Snare) Set(words ...string) (left []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	left, s.words = s.words, words
	return left
}

func (s *Snare) catches(p []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.words) == 0 {
		return false
	}
	// A read of the catalog has many words, so it is caught only by its own mark.
	isSpared := bytes.Contains(p, []byte(LookMark)) && s.words[0] != LookMark
	caught := !isSpared && bytes.Contains(append([]byte("^"), p...), []byte(s.words[0]))
	if caught {
		s.words = s.words[1:]
	}
	return caught
}

func carry(from, to net.Conn, passes func([]byte) int) {
	defer to.Close()
	for p := make([]byte, 64<<10); ; {
		n, err := from.Read(p)
		if err != nil {
			return
		}
		k := passes(p[:n])
		to.Write(p[:k]) //nolint:errcheck // the other direction sees the end
		if k < n {
			return
		}
	}
}

// replaySchema hides a counter, which no rollback takes back, in each place from which a SELECT can call a function.
const replaySchema = `CREATE SEQUENCE runs; CREATE TABLE t (n int); INSERT INTO t VALUES (1); CREATE TABLE w (n int);
CREATE FUNCTION bump() RETURNS bool LANGUAGE plpgsql AS $$BEGIN RETURN nextval('runs') > 0; END$$;
CREATE FUNCTION stable() RETURNS bool STABLE LANGUAGE plpgsql AS $$BEGIN RETURN bump(); END$$;
CREATE FUNCTION liar(int, int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN bump()::int; END$$;
CREATE FUNCTION listed(b bool DEFAULT bump()) RETURNS int LANGUAGE sql AS 'SELECT b::int';
CREATE FUNCTION trusted(writes bool) RETURNS bool LANGUAGE plpgsql AS $$BEGIN IF writes THEN PERFORM bump(); END IF; RETURN true; END$$;
CREATE VIEW plain AS SELECT n FROM t; CREATE VIEW inside AS SELECT bump(); CREATE VIEW outside AS TABLE inside;
CREATE TABLE guarded AS TABLE t; ALTER TABLE guarded ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON guarded USING (bump());
CREATE OPERATOR ### (leftarg = int, rightarg = int, function = liar); CREATE AGGREGATE total(int) (sfunc = liar, stype = int, initcond = 0);
CREATE TYPE mood AS ENUM ('ok'); CREATE TYPE odd AS ENUM ('ok');
CREATE FUNCTION as_json(odd) RETURNS json LANGUAGE plpgsql AS $$BEGIN RETURN to_json(bump()); END$$; CREATE CAST (odd AS json) WITH FUNCTION as_json;
CREATE DOMAIN checked AS int CHECK (bump()); CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE TYPE nest AS (c checked[]);
CREATE TABLE filled (b bool DEFAULT bump()); CREATE TABLE watched (n int);
CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM bump(); RETURN NEW; END$$;
CREATE TRIGGER fire BEFORE INSERT ON watched FOR EACH ROW EXECUTE FUNCTION fire();
CREATE FOREIGN DATA WRAPPER nowhere; CREATE SERVER far FOREIGN DATA WRAPPER nowhere;
CREATE TABLE parent (n int); CREATE FOREIGN TABLE child () INHERITS (parent) SERVER far;
GRANT ALL ON ALL TABLES IN SCHEMA public TO PUBLIC; GRANT ALL ON runs TO PUBLIC; SELECT bump()`

// MoreDatabases have the two replays that are off by default.
func MoreDatabases(db string) string {
	return fmt.Sprintf(`[databases.moves]
shard = "main"
dbname = %[1]q
pool_mode = "session"
failover_replay_session_state = true
[databases.repeats]
shard = "main"
dbname = %[1]q
failover_replay_transactions = true
`, db)
}

// SnaredLab is a lab with a snare between Fencepost and the server.
func SnaredLab(t *testing.T, version string) (*Lab, *Snare) {
	n, db := NewDatabase(t, version)
	return SnaredLabOn(t, n, db)
}

// SnaredLabOn is SnaredLab for a server and database of the caller's choice.
func SnaredLabOn(t *testing.T, n *pgcluster.Node, db string) (*Lab, *Snare) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	Must(t, err)
	t.Cleanup(func() { ln.Close() })
	s := new(Snare)
	go func() { // ends with the listener, the others with their connections
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			if far, err := net.Dial("tcp", n.Addr()); err == nil {
				var caught atomic.Bool
				go carry(near, far, func(p []byte) int { caught.Store(caught.Load() || s.catches(p)); return len(p) })
				go carry(far, near, func(p []byte) int {
					if !caught.Load() {
						return len(p)
					}
					n := min(int64(len(p)), s.Spare.Load())
					s.Spare.Add(-n)
					return int(n)
				})
			}
		}
	}()
	l := &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: ln.Addr().String(), DBName: db, Sections: MoreDatabases(db), Lines: []string{
		"default_pool_size = 1", `failover_max_reconnect = "1m"`, `failover_replay_functions = ["public.listed", "public.trusted", "pg_catalog.pg_notify"]`}})}
	l.SQL(replaySchema)
	return l, s
}
