package catalog

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// This file knows which built-in functions cannot write, and recognises the texts that use nothing else, as health checks do.

// reporting are the built-in functions that cannot write, other than the immutable ones and those that are alike on a standby. A * stands
// for any end. PostgreSQL declares most of them VOLATILE, only because each call may give another result.
var reporting = strings.Fields(`random random_normal array_sample array_shuffle gen_random_uuid uuidv4 uuidv7 clock_timestamp timeofday pg_sleep*
	version current_query current_setting system_user inet_client_* inet_server_* pg_backend_pid pg_postmaster_start_time pg_conf_load_time
	pg_is_* pg_backup_start_time pg_current_wal_* pg_last_* pg_control_* pg_available_* pg_wal_summary_contents pg_split_walfile_name
	pg_current_snapshot pg_current_xact_id_if_assigned pg_xact_* txid_current_snapshot txid_current_if_assigned txid_status mxid_age
	pg_replication_origin_progress pg_replication_origin_session_progress pg_replication_origin_session_is_setup
	pg_database_size pg_indexes_size pg_relation_size pg_table_size pg_tablespace_size pg_total_relation_size
	pg_stat_get_* pg_stat_have_stats pg_stat_clear_snapshot pg_get_* pg_show_* pg_hba_file_rules pg_ident_file_mappings
	pg_lock_status pg_blocking_pids pg_safe_snapshot_blocking_pids pg_isolation_test_session_is_blocked pg_prepared_xact
	pg_notification_queue_usage pg_jit_available pg_numa_available pg_sequence_last_value pg_partition_ancestors pg_partition_tree
	pg_collation_actual_version pg_database_collation_actual_version pg_current_logfile pg_ls_* pg_stat_file pg_read_file* pg_read_binary_file
	to_reg* amvalidate currtid currtid2 lo_get`)

// CannotWrite reports whether every built-in function of this name leaves the database, the server and the session as they are. It is false
// for a name that is not known.
func CannotWrite(function string) bool {
	w := words.get(sqltext.HashOf(function))
	if w == nil || !w.callable || w.grammar {
		return false
	}
	isImmutable := w.does == 0
	isAlike := w.stays == Anywhere || w.stays == TransactionTime
	return isImmutable || isAlike || slices.ContainsFunc(reporting, func(pattern string) bool { return matches(function, pattern) })
}

var (
	// expressionWords are keywords that lead to no object which a user could have made.
	expressionWords = strings.Fields(`select where limit not and or null true false when then else end coalesce
		int integer smallint bigint boolean real float numeric varchar interval timestamp
		current_user session_user current_catalog current_date current_time current_timestamp localtime localtimestamp`)
	// unreservedWords may also be the names of a user's types or functions.
	unreservedWords = strings.Fields(`is current_schema text bool int2 int4 int8 float4 float8 date timestamptz pg_lsn json jsonb`)
)

// BuiltinsOnly reports whether a text names no relation, and calls only functions that CannotWrite. It may also have SHOW, SET, and the
// beginning and end of a transaction. names are those functions, operators and types in it that a user's object of the same name could
// take the place of. The text cannot write if the database has no such object. A zero byte ends the text.
func BuiltinsOnly(sql []byte) (names []string, ok bool) {
	s := builtinScanner{l: sqltext.Lex(sql)}
	for head := s.l.Next(); head.Class != sqltext.End; head = s.l.Next() {
		if head.Sign != ';' && !s.statement(head) {
			return nil, false
		}
	}
	return s.names, !s.l.Unsure
}

// HasAnyOf reports whether a function, operator or type in the database has one of the names, other than those that are built in.
func (c *Catalog) HasAnyOf(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return c.operatorNames[name] || c.names.get(sqltext.HashOf(name)) != nil
	})
}

// builtinScanner reads a text for BuiltinsOnly. Each of its methods reports whether all that it has read is allowed.
type builtinScanner struct {
	l       sqltext.Lexer
	names   []string
	hasCast bool
}

func (s *builtinScanner) statement(head sqltext.Token) bool {
	l := &s.l
	switch {
	case l.Is(head, "select"):
		return s.expressions()
	case !l.Is(head, "show", "set", "reset", "begin", "start", "commit", "end", "rollback", "abort"):
		return false
	}
	for t := l.Next(); !t.Ends(); t = l.Next() {
		if l.Is(t, "prepared") {
			return false
		}
	}
	return true
}

// expressions reads to the end of the statement.
func (s *builtinScanner) expressions() bool {
	for t := s.l.Next(); !t.Ends(); t = s.l.Next() {
		switch {
		case t.Class == sqltext.Quoted, t.Sign == '.':
			return false
		case t.Class == sqltext.Operator:
			s.operator(string(s.l.Bytes(t)))
		case t.Class == sqltext.Word && !s.word(t):
			return false
		}
	}
	return true
}

// word reads a keyword, a type or the name of a function, and what belongs to it.
func (s *builtinScanner) word(t sqltext.Token) bool {
	l := &s.l
	next := l.Peek()
	switch {
	case l.Is(t, "as") && !s.hasCast: // Inside of a CAST, the next name would be a type.
		return l.Next().IsName()
	case l.Is(t, "cast"):
		s.hasCast = true
	case l.Is(t, "as"), l.Is(t, expressionWords...):
	case l.Is(t, "case") && !l.Is(next, "when"), l.Is(t, "nullif"):
		s.note("=")
	case l.Is(t, "case"):
	case l.Is(t, "extract") && next.Sign == '(':
		s.note("extract")
		s.note("date_part") // It stands for EXTRACT before PostgreSQL 14.
		l.Next()
		return l.Next().Class == sqltext.Word && l.Is(l.Next(), "from")
	case l.Is(t, "pg_catalog") && next.Sign == '.':
		l.Next()
		return s.call(l.Next(), true)
	case l.Is(t, unreservedWords...) && next.Sign != '(':
		s.note(l.Identifier(t))
	default:
		return s.call(t, false)
	}
	return true
}

// call reads the parenthesis after the name of a function.
func (s *builtinScanner) call(function sqltext.Token, isQualified bool) bool {
	if function.Class != sqltext.Word || s.l.Next().Sign != '(' {
		return false
	}
	name := s.l.Identifier(function)
	// With arguments, even a qualified name could mean a function that somebody has added to pg_catalog.
	if !isQualified || s.l.Peek().Sign != ')' {
		s.note(name)
	}
	return CannotWrite(name)
}

func (s *builtinScanner) operator(name string) {
	if name == "!=" {
		name = "<>"
	}
	s.note(name)
}

func (s *builtinScanner) note(name string) {
	if !slices.Contains(s.names, name) {
		s.names = append(s.names, name)
	}
}
