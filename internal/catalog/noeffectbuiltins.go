package catalog

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// This file knows which built-in functions cannot write. It also recognises SQL that uses only these functions, which is typical of health
// checks.

// readOnlyBuiltins are the built-in functions that cannot write, apart from the immutable and the standby-safe ones, which need no entry. A
// trailing * matches any suffix. PostgreSQL declares most of these functions VOLATILE, but only because each call may give another result.
var readOnlyBuiltins = strings.Fields(`random random_normal array_sample array_shuffle gen_random_uuid uuidv4 uuidv7 clock_timestamp timeofday pg_sleep*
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

// IsReadOnlyBuiltin reports whether every built-in function of this name is known to leave the database, the server and the session
// unchanged. It is false for an unknown name, and for some harmless functions that are not listed.
func IsReadOnlyBuiltin(function string) bool {
	w := builtinWords.get(sqltext.HashName(function))
	if w == nil || !w.isCallable || w.isGrammarOnly {
		return false
	}
	isImmutable := w.flags == 0
	isStandbySafe := w.primaryReason == StandbySafe || w.primaryReason == ReadsTransactionTime
	return isImmutable || isStandbySafe || slices.ContainsFunc(readOnlyBuiltins, func(pattern string) bool { return matchesWildcard(function, pattern) })
}

var (
	// expressionWords are keywords that cannot refer to a user-defined object.
	expressionWords = strings.Fields(`select where limit not and or null true false when then else end coalesce
		int integer smallint bigint boolean real float numeric varchar interval timestamp
		current_user session_user current_catalog current_date current_time current_timestamp localtime localtimestamp`)
	// unreservedWords are keywords and built-in types whose names a user-defined type or function may also have.
	unreservedWords = strings.Fields(`is current_schema text bool int2 int4 int8 float4 float8 date timestamptz pg_lsn json jsonb`)
)

// UsesOnlyReadOnlyBuiltins reports whether sql certainly names no relation, and calls only functions for which IsReadOnlyBuiltin is true.
// Besides SELECT, sql may contain SHOW, SET, RESET, and statements that begin or end a transaction, but not those of two-phase commit. A
// zero byte ends the text.
//
// shadowableNames are the functions, operators and types in sql that a user-defined object of the same name could shadow. sql cannot write
// if the database has no object with one of these names (Catalog.HasUserObjectNamed).
func UsesOnlyReadOnlyBuiltins(sql []byte) (shadowableNames []string, ok bool) {
	s := builtinScanner{l: sqltext.NewLexer(sql)}
	for head := s.l.Next(); head.Class != sqltext.EndOfText; head = s.l.Next() {
		if head.Char != ';' && !s.acceptStatement(head) {
			return nil, false
		}
	}
	return s.shadowableNames, !s.l.Ambiguous
}

// HasUserObjectNamed reports whether the database may have a user-defined function, operator or type with one of the names. It is also true
// for any other name that has side effects, such as that of a table with a trigger.
func (c *Catalog) HasUserObjectNamed(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return c.operatorNames[name] || c.names.get(sqltext.HashName(name)) != nil
	})
}

// builtinScanner scans a text for UsesOnlyReadOnlyBuiltins. Each accept method reports whether everything that it has read is allowed.
type builtinScanner struct {
	l               sqltext.Lexer
	shadowableNames []string
	hasCast         bool
}

func (s *builtinScanner) acceptStatement(head sqltext.Token) bool {
	l := &s.l
	switch {
	case l.Is(head, "select"):
		return s.acceptExpressions()
	case !l.Is(head, "show", "set", "reset", "begin", "start", "commit", "end", "rollback", "abort"):
		return false
	}
	for t := l.Next(); !t.EndsStatement(); t = l.Next() {
		if l.Is(t, "prepared") {
			return false
		}
	}
	return true
}

// acceptExpressions reads to the end of the statement.
func (s *builtinScanner) acceptExpressions() bool {
	for t := s.l.Next(); !t.EndsStatement(); t = s.l.Next() {
		switch {
		case t.Class == sqltext.QuotedName, t.Char == '.':
			return false
		case t.Class == sqltext.Operator:
			s.addOperator(string(s.l.Bytes(t)))
		case t.Class == sqltext.Word && !s.acceptWord(t):
			return false
		}
	}
	return true
}

// acceptWord checks the word t, which must be an allowed keyword, type or function name. It also reads the following tokens that belong to
// the word.
func (s *builtinScanner) acceptWord(t sqltext.Token) bool {
	l := &s.l
	next := l.Peek()
	switch {
	case l.Is(t, "as") && !s.hasCast: // Inside of a CAST, the next name would be a type.
		return l.Next().IsName()
	case l.Is(t, "cast"):
		s.hasCast = true
	case l.Is(t, "as"), l.Is(t, expressionWords...):
	case l.Is(t, "case") && !l.Is(next, "when"), l.Is(t, "nullif"):
		s.addName("=")
	case l.Is(t, "case"):
	case l.Is(t, "extract") && next.Char == '(':
		s.addName("extract")
		s.addName("date_part") // Before PostgreSQL 14, EXTRACT calls date_part.
		l.Next()
		return l.Next().Class == sqltext.Word && l.Is(l.Next(), "from")
	case l.Is(t, "pg_catalog") && next.Char == '.':
		l.Next()
		return s.acceptCall(l.Next(), true)
	case l.Is(t, unreservedWords...) && next.Char != '(':
		s.addName(l.Identifier(t))
	default:
		return s.acceptCall(t, false)
	}
	return true
}

// acceptCall reads the opening parenthesis after a function's name, and reports whether the function is a read-only built-in.
func (s *builtinScanner) acceptCall(function sqltext.Token, isQualified bool) bool {
	if function.Class != sqltext.Word || s.l.Next().Char != '(' {
		return false
	}
	name := s.l.Identifier(function)
	// With arguments, even a qualified name could mean a function that somebody has added to pg_catalog.
	if !isQualified || s.l.Peek().Char != ')' {
		s.addName(name)
	}
	return IsReadOnlyBuiltin(name)
}

func (s *builtinScanner) addOperator(name string) {
	if name == "!=" {
		name = "<>"
	}
	s.addName(name)
}

func (s *builtinScanner) addName(name string) {
	if !slices.Contains(s.shadowableNames, name) {
		s.shadowableNames = append(s.shadowableNames, name)
	}
}
