package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"
)

const (
	firstAccount = 100_000
	accounts     = 20_000
	pointSelect  = "SELECT abalance FROM pgbench_accounts WHERE aid = "
)

var schema = fmt.Sprintf(`
CREATE TABLE pgbench_accounts (aid int PRIMARY KEY, abalance int);
CREATE TABLE pgbench_tellers (tid int PRIMARY KEY, tbalance int);
CREATE TABLE pgbench_branches (bid int PRIMARY KEY, bbalance int);
CREATE TABLE pgbench_history (tid int, bid int, aid int, delta int, mtime timestamp);
INSERT INTO pgbench_accounts SELECT generate_series(%d, %d), 10000000;
INSERT INTO pgbench_tellers VALUES (1, 0);
INSERT INTO pgbench_branches VALUES (1, 0);
CREATE FUNCTION balance(account int) RETURNS int LANGUAGE plpgsql AS $$
	BEGIN RETURN (SELECT abalance FROM pgbench_accounts WHERE aid = account); END $$`, firstAccount, firstAccount+accounts)

// request is a client's messages up to a Query or a Sync.
type request []pgproto3.FrontendMessage

// load is one kind of transaction, with the messages that pgbench sends for it in soak/bench.
type load struct {
	name        string
	prepared    *pgproto3.Parse // nil if it uses no named statement
	reconnects  bool            // for each transaction
	transaction func(account string) []request
}

var loads = []load{
	{name: "select", transaction: func(account string) []request {
		return simple(pointSelect + account)
	}},
	{name: "prepared", prepared: &pgproto3.Parse{Name: "P_0", Query: pointSelect + "$1;"}, transaction: func(account string) []request {
		return synced(execute("P_0", account))
	}},
	{name: "tpcb-like", transaction: tpcbLike},
	{name: "orm", transaction: func(account string) []request {
		return synced(unnamed(ormText(), account))
	}},
	{name: "pipeline", transaction: func(account string) []request {
		return synced(slices.Repeat(unnamed(pointSelect+"$1;", account), 10))
	}},
	{name: "function", transaction: func(account string) []request {
		return simple("SELECT balance(" + account + ")")
	}},
	{name: "login", reconnects: true, transaction: func(account string) []request {
		return simple(pointSelect + account)
	}},
}

// chooseLoads takes names that are separated by commas, or "" for all.
func chooseLoads(names string) (chosen []load, err error) {
	if names == "" {
		return loads, nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(loads, func(l load) bool { return l.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown load %q: %s lists the loads", name, baselineFile)
		}
		chosen = append(chosen, loads[i])
	}
	return chosen, nil
}

func tpcbLike(account string) []request {
	delta := account[2:]
	return simple(
		"BEGIN",
		"UPDATE pgbench_accounts SET abalance = abalance + "+delta+" WHERE aid = "+account,
		pointSelect+account,
		"UPDATE pgbench_tellers SET tbalance = tbalance + "+delta+" WHERE tid = 1",
		"UPDATE pgbench_branches SET bbalance = bbalance + "+delta+" WHERE bid = 1",
		"INSERT INTO pgbench_history (tid, bid, aid, delta, mtime) VALUES (1, 1, "+account+", "+delta+", CURRENT_TIMESTAMP)",
		"END",
	)
}

// ormText is a point SELECT of 2 kB, with quoted names, aliases and a comment as sqlcommenter adds it.
func ormText() string {
	var columns []string
	for i := range 32 {
		columns = append(columns, fmt.Sprintf(`"pgbench_accounts"."abalance" AS "accounts_column_%02d"`, i))
	}
	return "SELECT " + strings.Join(columns, ", ") + ` FROM "pgbench_accounts" WHERE "pgbench_accounts"."aid" = $1 LIMIT 21 ` +
		"/*action='show',controller='accounts',db_driver='postgresql',framework='web',route='%2Faccounts%2F%3Cid%3E'," +
		"traceparent='00-0123456789abcdef0123456789abcdef-0123456789abcdef-01'*/;"
}

func simple(statements ...string) (requests []request) {
	for _, sql := range statements {
		requests = append(requests, request{&pgproto3.Query{String: sql + ";"}})
	}
	return requests
}

func execute(statement, parameter string) request {
	return request{
		&pgproto3.Bind{PreparedStatement: statement, Parameters: [][]byte{[]byte(parameter)}, ResultFormatCodes: []int16{0}},
		&pgproto3.Describe{ObjectType: 'P'},
		&pgproto3.Execute{},
	}
}

func unnamed(sql, parameter string) request {
	return append(request{&pgproto3.Parse{Query: sql}}, execute("", parameter)...)
}

func synced(messages request) []request { return []request{append(messages, &pgproto3.Sync{})} }
