package recovery

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"fencepost/internal/wire"
	. "fencepost/test/e2e"
)

// In these tests only a connection is lost, and its server stays the primary.

func TestResolveOnLivingPrimary(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		for _, point := range []dropPoint{dropsWriteAnswer, dropsCommit, dropsCommitAnswer} {
			clients := l.strand(commitCases(), point)
			l.disconnect(clients...)
			l.judge(clients...)
		}
	})
}

// These COMMITs reach the server, and still commit nothing.
func TestResolveCommitOfNothing(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version)
		const read = "SELECT count(*) FROM marks WHERE mark = '@'"
		for _, work := range []Turn{
			Says(read, "T D[0] C[SELECT 1] Z[T]"),
			runsExtended(read, "D[0] C[SELECT 1] Z[T]"),
			Says("DELETE FROM marks WHERE mark = '@'", "C[DELETE 0] Z[T]"),
			Says(insertOrphan, "C[INSERT 0 1] Z[T]"),
		} {
			test := commitCase{name: work.Want, before: Conversation{BeginTurn, work}, last: commitTurn, refusal: safeToRepeat}
			c := l.prepare(test, dropsCommitAnswer)
			c.hasArrived = false
			l.commit(c)
			l.disconnect(c)
			l.judge(c)
		}
	})
}

// The second run of a statement is a transaction of its own.
func TestResolveSecondLoss(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 0)
		release := g.relay.holdInquiries(t)
		secondPoints := []dropPoint{dropsWriteAnswer, dropsCommit, dropsCommitAnswer}
		clients := g.strand(slices.Repeat([]commitCase{simpleWrite}, len(secondPoints)), dropsWriteAnswer)
		Must(t, g.Node.Kill())
		Must(t, g.Node.Start(t.Context()))
		for i, c := range clients {
			g.relay.plan(c.mark, secondPoints[i])
			c.refusal = safeToRepeat
			c.hasArrived = secondPoints[i] == dropsCommitAnswer
		}
		release()
		for _, c := range clients {
			Await(t, "the statement runs again", func() bool { return g.relay.hasDropped(c.mark) })
		}
		g.disconnect(clients...)
		g.judge(clients...)
	})
}

// A session must not go on as if it had the state that its committed transaction has left on the lost connection.
func TestResolveLosesNoStateSilently(t *testing.T) {
	const schema = `CREATE TABLE tenants (mark text); CREATE TABLE numbered (n int GENERATED ALWAYS AS IDENTITY, mark text);
		GRANT ALL ON numbered_n_seq TO PUBLIC;
		CREATE FUNCTION sets() RETURNS text LANGUAGE sql AS $$SELECT set_config('app.tenant', '1', false)$$;
		CREATE FUNCTION locks() RETURNS void LANGUAGE sql AS 'SELECT pg_advisory_lock_shared(7)';
		CREATE FUNCTION fire() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM sets(); RETURN NEW; END$$;
		CREATE TRIGGER fire BEFORE INSERT ON tenants FOR EACH ROW EXECUTE FUNCTION fire()`
	const tenant = "SELECT current_setting('app.tenant', true)"
	const locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, schema)
		for _, test := range []struct{ statements, shows string }{
			{"BEGIN|SET app.tenant = 1|" + insertMark + "|COMMIT", tenant},
			{"BEGIN|INSERT INTO tenants VALUES ('@')|COMMIT", tenant},
			{"INSERT INTO tenants VALUES ('@')", tenant},
			{insertMark + " RETURNING sets()", tenant},
			{insertMark + " RETURNING set_config('app.tenant', '1', false)", tenant},
			{insertMark + " RETURNING locks()", locks},
			{insertMark + " RETURNING pg_advisory_lock_shared(7)", locks},
			{"INSERT INTO numbered (mark) VALUES ('@')", "SELECT lastval()"},
		} {
			statements := strings.Split(test.statements, "|")
			last := Turn{slices.Concat(requestsOf(statements, "simple")...), strings.Repeat("Z[] ", len(statements))}
			c := l.prepare(commitCase{name: test.statements, last: last}, dropsCommitAnswer)
			l.commit(c)
			l.disconnect(c)
			if got := c.answer(t); strings.Contains(got, "E[") {
				t.Errorf("%s: %s %s", c, got, c.detail)
			}
			if got, err := c.Query(test.shows); err == nil && got != "1" {
				t.Errorf("%s: the session goes on, and %s gives %q", c, test.shows, got)
			}
		}
	})
}

// staysUnknown checks that a client gets 08007.
func (c *committer) staysUnknown(t testing.TB) {
	t.Helper()
	Same(t, c.String(), c.answer(t), "E[08007] Z[I]")
}

// A server that has not noticed the loss keeps the transaction, whose locks would block a second run for hours.
func TestResolveEndsTheOrphan(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, "CREATE UNIQUE INDEX ON marks (mark) WHERE mark LIKE '<%>'")
		for _, c := range []*committer{l.prepare(simpleWrite, dropsWriteAnswer), l.prepare(simpleWrite, dropsCommit), l.prepare(simpleCommit, dropsCommit)} {
			l.commit(c)
			server := l.relay.disconnectHalf(c.mark)
			c.serverLivesOn = true
			l.judge(c)
			l.SQL("INSERT INTO marks VALUES ('" + c.mark + "')")
			server.Close()
		}
	})
}

// A COMMIT that the network has delayed can arrive for as long as the server keeps the connection, which this role may not end.
func TestResolveOpenTransaction(t *testing.T) {
	resolveVersions(t, func(t *testing.T, version string) {
		l := newResolveLab(t, version, "REVOKE EXECUTE ON FUNCTION pg_terminate_backend FROM PUBLIC")
		for _, end := range []string{"commit", "rollback", "cancel", "timeout"} {
			if end == "timeout" {
				l.Set(`failover_max_reconnect = "200ms"`)
			}
			before := l.Value("SELECT pg_current_wal_insert_lsn()::text")
			c := l.prepare(simpleCommit, dropsCommit)
			id, err := c.Query("SELECT txid_current()")
			Must(t, err)
			l.commit(c)
			server := l.relay.disconnectHalf(c.mark)
			switch end {
			case "commit", "rollback":
				l.relay.awaitInquiries(t, 2)
				_, err = server.Write(wire.AppendQuery(nil, end))
				Must(t, err)
				c.hasArrived = end == "commit"
				l.judge(c)
			case "cancel":
				l.relay.awaitInquiries(t, 2)
				Must(t, c.Cancel(l.Pooler.Addr))
				fallthrough
			default:
				c.staysUnknown(t)
				Mentions(t, "the DETAIL after a "+end, c.detail, "transaction ID is "+id+".", "could not be resolved: ")
				position := regexp.MustCompile(`[0-9A-F]+/[0-9A-F]+`).FindString(c.detail)
				isPlausible := fmt.Sprintf("SELECT ('%s'::pg_lsn BETWEEN '%s' AND pg_current_wal_insert_lsn())::text", position, before)
				Same(t, isPlausible, l.Value(isPlausible), "true")
				c.checkSession(t, false)
			}
			server.Close()
		}
		var outcomes []string
		for _, row := range l.Rows("SHOW FAILOVERS") {
			outcomes = append(outcomes, row["outcome"])
		}
		Same(t, "SHOW FAILOVERS", strings.Join(outcomes, " "), "committed not_committed unknown unknown")
	})
}

// A commit counts only when its synchronous standby has it, although the end of its process makes it visible before that.
func TestResolveAwaitsSynchronousStandby(t *testing.T) {
	const waits = "wait_event = 'SyncRep'"
	resolveVersions(t, func(t *testing.T, version string) {
		// The server reports a cancelled wait only by a warning, which this setting hides.
		g := newResolveGroup(t, version, 1, "ALTER ROLE "+AnyUser+" SET client_min_messages = error")
		for _, event := range []string{"disconnect", "terminate", "disconnect, then terminate"} {
			for _, end := range []string{"the standby returns", "the client cancels", "an operator cancels"} {
				if event == "disconnect" && end == "an operator cancels" {
					continue // the server itself would acknowledge that commit
				}
				g.AwaitStandby("away")
				var clients []*committer
				for _, test := range basicCommits {
					test.name += ": " + event + ", " + end
					c := g.prepare(test, "")
					c.hasArrived = true
					Must(t, c.Send(withMark(c.last.Send, c.mark)...))
					clients = append(clients, c)
				}
				g.Eventually(len(clients), waits)
				pids := g.Value("SELECT string_agg(pid::text, ',') FROM pg_stat_activity WHERE " + waits)
				if strings.HasPrefix(event, "disconnect") {
					g.disconnect(clients...)
					g.relay.awaitInquiries(t, 3*len(clients))
				}
				if strings.HasSuffix(event, "terminate") {
					g.SQL("SELECT pg_terminate_backend(unnest(ARRAY[" + pids + "]))")
					g.Eventually(len(clients), waits+" AND pid NOT IN ("+pids+")")
				}
				switch end {
				case "the standby returns":
					g.AwaitStandby("*")
					g.judge(clients...)
				case "the client cancels":
					for _, c := range clients {
						Must(t, c.Cancel(g.Pooler.Addr))
						c.staysUnknown(t)
					}
				default:
					g.SQL("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE " + waits)
					for _, c := range clients {
						c.staysUnknown(t)
					}
				}
				g.AwaitStandby("")
				g.Eventually(0, waits)
			}
		}
	})
}

// What a statement does on another server is not rolled back with it, so it must not run again.
func TestResolveRemoteWrites(t *testing.T) {
	test := func(t *testing.T, localWrite commitCase, newLabWith func(schema string) *resolveLab) {
		// The remote server is the same database. The functions and the view belong to a superuser, who needs no password there.
		const viaDblink = `CREATE EXTENSION dblink; CREATE TABLE mirrored (mark text);
			CREATE FUNCTION remote(m text) RETURNS text SECURITY DEFINER LANGUAGE sql AS $$SELECT dblink_exec(
				format('host=127.0.0.1 port=%s dbname=%s user=postgres', current_setting('port'), current_database()), format('INSERT INTO marks VALUES (%L)', m))$$;
			CREATE FUNCTION mirror() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN PERFORM remote(NEW.mark); RETURN NEW; END$$;
			CREATE TRIGGER mirror BEFORE INSERT ON mirrored FOR EACH ROW EXECUTE FUNCTION mirror()`
		const viaForeignTable = `CREATE EXTENSION postgres_fdw;
			DO $$BEGIN EXECUTE format('CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host ''127.0.0.1'', port %L, dbname %L)',
				current_setting('port'), current_database()); END$$;
			CREATE USER MAPPING FOR CURRENT_USER SERVER far;
			CREATE FOREIGN TABLE far_marks (mark text) SERVER far OPTIONS (table_name 'marks'); CREATE VIEW far_view AS TABLE far_marks`

		l := newLabWith(viaDblink)
		clients := l.strand([]commitCase{
			{name: "dblink", last: Says("SELECT remote('@')", "Z[I]")},
			{name: "dblink in a trigger", last: runsExtended("INSERT INTO mirrored VALUES ('@')", "Z[I]")},
		}, dropsWriteAnswer, dropsCommit)
		l.disconnect(clients...)
		for _, c := range clients {
			got := c.answer(t)
			if !strings.HasPrefix(got, "E[08007]") {
				t.Errorf("%s: %s, want 08007", c, got)
			}
		}
		Same(t, "rows that were written twice", l.Value("SELECT (count(*) - count(DISTINCT mark))::text FROM marks"), "0")

		l = newLabWith(viaForeignTable)
		clients = l.strand([]commitCase{
			{name: "foreign table", last: Says("INSERT INTO far_view VALUES ('@')", "C[INSERT 0 1] Z[I]"), mayStayUnknown: true},
			{name: "foreign table in a transaction", last: commitTurn, refusal: safeToRepeat, mayStayUnknown: true,
				before: Conversation{BeginTurn, Says("INSERT INTO far_view VALUES ('@')", "C[INSERT 0 1] Z[T]")}},
			localWrite,
		}, dropsWriteAnswer, dropsCommit, dropsCommitAnswer)
		l.disconnect(clients...)
		l.judge(clients...)
	}
	resolveVersions(t, func(t *testing.T, version string) {
		t.Run("known objects", func(t *testing.T) {
			test(t, simpleWrite, func(schema string) *resolveLab { return newResolveLab(t, version, schema) })
		})
		t.Run("objects that are newer than the catalog", func(t *testing.T) {
			localWrite := simpleWrite
			localWrite.mayStayUnknown = true // a new trigger could lead from its table to the foreign one
			test(t, localWrite, func(schema string) *resolveLab {
				l := newResolveLab(t, version)
				l.SQL(schema)
				return l
			})
		})
	})
}

// These statements have an effect although their transactions have no ID before the commit.
func TestResolveEffectsWithoutID(t *testing.T) {
	const schema = `CREATE FUNCTION rings(m text) RETURNS void LANGUAGE plpgsql AS $$BEGIN PERFORM pg_notify('bell', m); END$$;
		CREATE TABLE watched (mark text); CREATE FUNCTION ring() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NOTIFY bell; RETURN NULL; END$$;
		CREATE TRIGGER ring AFTER DELETE ON watched EXECUTE FUNCTION ring();
		CREATE TABLE ruled (mark text); CREATE RULE ring AS ON DELETE TO ruled DO ALSO NOTIFY bell;
		CREATE FUNCTION makes_slot(m text) RETURNS name LANGUAGE sql AS $$SELECT slot_name FROM pg_create_physical_replication_slot(md5(m))$$;
		ALTER ROLE ` + AnyUser + " REPLICATION"
	resolveVersions(t, func(t *testing.T, version string) {
		g := newResolveGroup(t, version, 0, schema)
		listener := MustLogin(t, g.Direct())
		listener.Does(t, "LISTEN bell")
		for _, sql := range []string{"NOTIFY bell, '@'", "SELECT pg_notify('bell', '@')", "SELECT rings('@')",
			"DELETE FROM watched WHERE mark = '@'", "DELETE FROM ruled WHERE mark = '@'",
			"SELECT '@', pg_create_physical_replication_slot('once')"} {
			c := g.prepare(commitCase{name: sql, last: Says(sql, "Z[I]")}, dropsCommitAnswer)
			g.commit(c)
			g.disconnect(c)
			got := c.answer(t)
			heard, err := listener.Exchange(2, Query("NOTIFY bell, 'end'"), Query(""))
			Must(t, err)
			claimsFailure := strings.Contains(got, "E[") && !strings.Contains(got, "E[08007]")
			if claimsFailure || strings.Count(heard, "A[") > 2 {
				t.Errorf("%s has had its effect. The client got %s, and a listener %s", sql, got, heard)
			}
		}

		// No rollback removes a replication slot, so a second run would find it there.
		for _, sql := range []string{"SELECT makes_slot('@')", "INSERT INTO marks SELECT slot_name FROM pg_create_physical_replication_slot(md5('@'))"} {
			c := g.prepare(commitCase{name: sql, last: Says(sql, "Z[I]")}, dropsCommit)
			g.commit(c)
			g.disconnect(c)
			if got := c.answer(t); strings.Contains(got, "E[42710]") {
				t.Errorf("%s has run twice: %s", sql, got)
			}
		}

		// The query of such a cursor runs during the commit.
		declare := Says("DECLARE c CURSOR WITH HOLD FOR SELECT lo_from_bytea(0, '@')", "C[DECLARE CURSOR] Z[T]")
		c := g.prepare(commitCase{name: "cursor", before: Conversation{BeginTurn, declare}, last: commitTurn}, dropsCommitAnswer)
		g.commit(c)
		g.disconnect(c)
		Same(t, "large objects", g.Value("SELECT count(*)::text FROM pg_largeobject_metadata"), "1")
		if got := c.answer(t); strings.Contains(got, "E[40001]") {
			t.Errorf("%s has committed, and the client got %s", c, got)
		}
	})
}
