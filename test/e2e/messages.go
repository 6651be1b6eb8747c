package e2e

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
)

// The protocol's messages under short names, so that a test reads like the conversation it is about.

// Query is a simple query.
func Query(sql string) pgproto3.FrontendMessage { return &pgproto3.Query{String: sql} }

// Parse prepares a statement.
func Parse(name, sql string) pgproto3.FrontendMessage { return &pgproto3.Parse{Name: name, Query: sql} }

// Bind gives the parameters as text.
func Bind(portal, statement string, params ...string) pgproto3.FrontendMessage {
	m := &pgproto3.Bind{DestinationPortal: portal, PreparedStatement: statement}
	for _, p := range params {
		m.Parameters = append(m.Parameters, []byte(p))
	}
	return m
}

// DescribeStatement asks for a statement's parameters and columns.
func DescribeStatement(name string) pgproto3.FrontendMessage {
	return &pgproto3.Describe{ObjectType: wire.ObjectStatement, Name: name}
}

// DescribePortal asks for a portal's columns.
func DescribePortal(name string) pgproto3.FrontendMessage {
	return &pgproto3.Describe{ObjectType: wire.ObjectPortal, Name: name}
}

// Execute runs a portal for so many rows, or for all if rows is 0.
func Execute(portal string, rows uint32) pgproto3.FrontendMessage {
	return &pgproto3.Execute{Portal: portal, MaxRows: rows}
}

// CloseStatement drops a prepared statement.
func CloseStatement(name string) pgproto3.FrontendMessage {
	return &pgproto3.Close{ObjectType: wire.ObjectStatement, Name: name}
}

// ClosePortal drops a portal.
func ClosePortal(name string) pgproto3.FrontendMessage {
	return &pgproto3.Close{ObjectType: wire.ObjectPortal, Name: name}
}

// CopyData is a piece of a COPY's input.
func CopyData(s string) pgproto3.FrontendMessage { return &pgproto3.CopyData{Data: []byte(s)} }

// CopyFail aborts a COPY.
func CopyFail(why string) pgproto3.FrontendMessage { return &pgproto3.CopyFail{Message: why} }

// Messages without contents.
var (
	Sync     = &pgproto3.Sync{}
	Flush    = &pgproto3.Flush{}
	CopyDone = &pgproto3.CopyDone{}
)

// Run is Parse, Bind and Execute of one statement, all unnamed.
func Run(sql string, params ...string) []pgproto3.FrontendMessage {
	return []pgproto3.FrontendMessage{Parse("", sql), Bind("", "", params...), Execute("", 0)}
}

// Script joins messages and lists of messages.
func Script(parts ...any) []pgproto3.FrontendMessage {
	var all []pgproto3.FrontendMessage
	for _, p := range parts {
		switch p := p.(type) {
		case pgproto3.FrontendMessage:
			all = append(all, p)
		case []pgproto3.FrontendMessage:
			all = append(all, p...)
		default:
			panic("neither a message nor a list of messages")
		}
	}
	return all
}

// LengthWord is a packet with any length word, which need not fit its contents.
func LengthWord(n uint32, rest string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, n), rest...)
}

// LongSelect returns a statement of about the given size whose result is n.
func LongSelect(n, size int) string {
	return fmt.Sprintf("SELECT /*%s*/ %d", strings.Repeat("x", size), n)
}

// RunNamed binds and executes a prepared statement.
func RunNamed(name string) []pgproto3.FrontendMessage { return Script(Bind("", name), Execute("", 0)) }

// UnnamedRequest is a request as drivers send a statement with parameters.
func UnnamedRequest(sql string, params ...string) []pgproto3.FrontendMessage {
	return Script(Parse("", sql), Bind("", "", params...), DescribePortal(""), Execute("", 0), Sync)
}
