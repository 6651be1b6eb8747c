package codeguard

import (
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/ownsql"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// These are the OIDs of system catalogs and their indexes. They are the same in all supported versions.
const (
	castTable           = 2605
	castOIDIndex        = 2660
	castTypesIndex      = 2661
	classOIDIndex       = 2662
	classFilenodeIndex  = 3455
	eventTriggerIndex   = 3467
	operatorOIDIndex    = 2688
	procNameIndex       = 2691
	procOIDIndex        = 2690
	supportProcKeyIndex = 2655
	typeOIDIndex        = 2703
)

// countsSQL returns the row that parseCounts reads, or no row if the server does not count its scans. The server evaluates the columns from
// left to right.
//
// The two calls in the middle look for a function and a relation that do not exist. The server caches that it has found nothing, and forgets
// it when it hears of a change to any function or any relation (CatCacheInvalidate in catcache.c, and RelfilenumberMapInvalidateCallback in
// relfilenumbermap.c). So they scan an index only if there was such a change since their last call.
var countsSQL = "SELECT /* fencepost: guard */ " + strings.Join([]string{
	scansOf(castTable, castOIDIndex),
	scansOf(classOIDIndex, procOIDIndex),
	scansOf(castTypesIndex, eventTriggerIndex, operatorOIDIndex, supportProcKeyIndex, typeOIDIndex),
	scansOf(classFilenodeIndex, procNameIndex),
	"pg_catalog.to_regproc('pg_catalog.fencepost')",
	"pg_catalog.pg_filenode_relation(0, 1)",
	scansOf(classFilenodeIndex, procNameIndex),
}, ", ") + " WHERE pg_catalog.current_setting('track_counts') OPERATOR(pg_catalog.=) 'on'"

const countsColumns = 7

func scansOf(relations ...int) string {
	terms := make([]string, len(relations))
	for i, oid := range relations {
		terms[i] = fmt.Sprintf("pg_catalog.pg_stat_get_xact_numscans(%d)", oid)
	}
	return strings.Join(terms, " OPERATOR(pg_catalog.+) ")
}

// checksumSQL returns a checksum of the objects that can lead to code without a change of any function or relation. Each run scans pg_cast
// once.
//
// No index finds the domains among a database's types, so they are read only with withDomains. Without domains in the catalog, a new one can
// run code only through its constraints, or through a column that a table has gained.
func checksumSQL(withDomains bool) string {
	const isUsersObject = " OPERATOR(pg_catalog.>=) '16384'"
	sources := []string{
		"pg_cast WHERE oid" + isUsersObject,
		"pg_operator WHERE oid" + isUsersObject,
		"pg_amproc WHERE oid" + isUsersObject,
		"pg_event_trigger WHERE oid" + isUsersObject,
		"pg_constraint WHERE contypid" + isUsersObject,
	}
	if withDomains {
		sources = append(sources, "pg_type WHERE oid"+isUsersObject+" AND typtype OPERATOR(pg_catalog.=) 'd'")
	}
	const selectFrom = "SELECT oid, xmin FROM pg_catalog."
	return "SELECT /* fencepost: guard */ pg_catalog.sum(pg_catalog.hashoidextended(oid, xmin::pg_catalog.text::pg_catalog.int8)) FROM (" +
		selectFrom + strings.Join(sources, " UNION ALL "+selectFrom) + ") AS objects"
}

// LoginQuery returns the query whose rows Guard.Start reads. withDomains is as in Options.
func LoginQuery(withDomains bool) string {
	return ownsql.Prologue + "SELECT pg_catalog.pg_backend_pid();" + checksumSQL(withDomains) + ";" + countsSQL
}

// QuietRows returns the rows with which a server without any DDL answers sql, if that is one of the guard's queries. A fake server uses it.
// checksums counts the session's runs of the checksum.
func QuietRows(sql string, pid uint32, checksums *int) (rows [][][]byte, isGuard bool) {
	isLogin := sql == LoginQuery(false)
	if isLogin {
		rows = append(rows, [][]byte{fmt.Append(nil, pid)})
	}
	if isLogin || sql == checksumSQL(false) {
		*checksums++
		rows = append(rows, [][]byte{nil})
	}
	if zero := []byte("0"); isLogin || sql == countsSQL {
		rows = append(rows, [][]byte{fmt.Append(nil, *checksums), zero, zero, zero, nil, nil, zero})
	}
	return rows, rows != nil
}

// statement has the messages for one of the guard's prepared statements.
type statement struct {
	name         string
	prepare, run []byte
}

func newStatement(name, sql string) statement {
	name = state.InternalStatementPrefix + name
	// It is not always known whether the server has the statement, and a Close succeeds either way.
	closing := &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}
	return statement{
		name:    name,
		prepare: wire.AppendMessages(nil, closing, &pgproto3.Parse{Name: name, Query: sql}),
		run:     wire.AppendMessages(nil, &pgproto3.Bind{PreparedStatement: name}, &pgproto3.Execute{}),
	}
}

// statementID is an index of statements.
type statementID uint8

const (
	readCommittedStatement statementID = iota
	checksumStatement
	domainChecksumStatement
	countsStatement
	statementCount
)

var statements = [statementCount]statement{
	readCommittedStatement:  newStatement("guard_isolation", ownsql.SetReadCommitted),
	checksumStatement:       newStatement("guard_checksum", checksumSQL(false)),
	domainChecksumStatement: newStatement("guard_domains", checksumSQL(true)),
	countsStatement:         newStatement("guard", countsSQL),
}
