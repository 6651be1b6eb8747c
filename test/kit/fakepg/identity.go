package fakepg

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/role"
)

// Identity is what a server says of itself in answer to role.IdentityQuery.
type Identity struct {
	InRecovery bool
	ReadOnly   bool // by its configuration file
	// ReadOnlyByClient makes the session read-only as by its startup packet.
	ReadOnlyByClient bool
	SystemID         uint64
	Timeline         uint32 // 0: not known
	LSN              uint64
	// Received is how much WAL a standby has received, if that is more than the LSN that it has replayed.
	Received uint64
	// Receiver is the process of a standby's WAL receiver, or 0 if it has no connection to its upstream server.
	Receiver uint32
	// Disconnected makes a standby leave its lag and its received position unknown, as one without a WAL receiver does.
	Disconnected bool
	// Senders is how many standbys and backups read its WAL.
	Senders int
	// Ended counts a primary's finished transactions. If it is 0, a primary tells neither this nor Senders.
	Ended uint64
	// RecoveryEnd is where a primary's promotion or crash recovery ended, or 0 after a clean start.
	RecoveryEnd uint64
	// ExtraXIDs is how many transaction IDs were used besides one for each WALStep.
	ExtraXIDs uint64
	// Flushes makes a server out of recovery report LSN as its flushed position too. Fencepost then measures the standbys against it.
	Flushes bool
	// Synchronous: it names synchronous standbys. Server.Standby makes commits wait for one.
	Synchronous bool
	// StandbyNames and SenderList are what a primary adds in answer to role.ProbeQuery. The latter has a SenderLine for each WAL sender.
	StandbyNames, SenderList string
	// PID is the process that serves the session; 0: the one named at login.
	PID uint32
	// Started is when the server was started, in microseconds since 1970; 0: the same for every server.
	Started int64
	// UpSince gives its uptime.
	UpSince time.Time
	// Trouble, if not nil, is the error instead of an answer.
	Trouble *Error
	// Garbage, if not empty, is the only column of the only row instead of an answer.
	Garbage string
}

// Ordinary is the identity of a server that was not told another one: writable, on timeline 1.
func Ordinary() Identity {
	return Identity{SystemID: 7000000000000000001, Timeline: 1, LSN: 0x1000000}
}

// Row is the answer to an identity query in a session served by pid.
func (id Identity) Row(pid uint32) [][]byte {
	if id.Garbage != "" {
		return [][]byte{[]byte(id.Garbage)}
	}
	text := func(s string) []byte { return []byte(s) }
	row := [][]byte{text("postgres"), text("f"), text("off"), nil, text(strconv.FormatInt(int64(id.SystemID), 10)), nil, nil,
		lsnText(id.LSN), text("0"), nil, nil, text("1700000000000000"), nil, nil, text("f")}
	if id.InRecovery {
		row[1], row[9] = text("t"), row[7]
		row[7] = lsnText(max(id.LSN, id.Received))
		if id.Timeline != 0 {
			row[6] = strconv.AppendUint(nil, uint64(id.Timeline), 10)
		}
		if id.Receiver != 0 {
			row[12] = fmt.Append(nil, id.Receiver)
		}
		if id.Disconnected {
			row[8] = nil
		}
		if id.Senders != 0 {
			row[13] = fmt.Append(nil, id.Senders)
		}
	} else {
		row[5] = fmt.Appendf(nil, "%08X%016X", id.Timeline, 1)
		if id.RecoveryEnd != 0 {
			row[9] = lsnText(id.RecoveryEnd)
		}
		if id.Ended != 0 || id.Flushes {
			row[6] = fmt.Append(nil, id.Senders)
		}
		if id.Ended != 0 {
			row[13] = fmt.Append(nil, id.Ended)
		}
	}
	if id.Flushes && !id.InRecovery {
		row[12] = lsnText(id.LSN)
	}
	if id.ReadOnly {
		row[2], row[3] = text("on"), text("configuration file")
	}
	if id.ReadOnlyByClient {
		row[2], row[3] = text("on"), text("client")
	}
	if id.Synchronous {
		row[14] = text("t")
	}
	if id.PID != 0 {
		pid = id.PID
	}
	if id.Started != 0 {
		row[11] = strconv.AppendInt(nil, id.Started, 10)
	}
	row[10] = strconv.AppendUint(nil, uint64(pid), 10)
	return row
}

// SenderLine describes a WAL sender. written is 0 for a role that may not see positions.
func SenderLine(pid uint32, name string, written uint64) string {
	if written == 0 {
		return fmt.Sprintf("%d,,,%s\n", pid, name)
	}
	return fmt.Sprintf("%d,quorum,%s,%s\n", pid, lsnText(written), name)
}

// probeRow is Row for role.ProbeQuery. It leaves the outcomes of transactions unknown.
func (id Identity) probeRow(pid uint32) [][]byte {
	return append(id.Row(pid), nil, nil, nil, []byte(id.StandbyNames), []byte(id.SenderList))
}

// refuses is what a server that cannot write says of a command that does; nil if it can. Whether a transaction is
// read-only is settled when it begins.
func (e *Engine) refuses(command string) *Error {
	if id, _ := e.Identity(); !id.InRecovery && !e.readOnly {
		return nil
	}
	return fail("25006", "cannot execute %s in a read-only transaction", command)
}

// isIdentityQuery reports whether sql asks a server who it is.
func isIdentityQuery(sql string) bool {
	return sql == role.ProbeQuery || sql == role.IdentityQuery
}

// roleParameters are what PostgreSQL 14 and newer reports of a server's role.
func (id Identity) roleParameters() [2][2]string {
	onOff := map[bool]string{false: "off", true: "on"}
	return [2][2]string{{"in_hot_standby", onOff[id.InRecovery]}, {"default_transaction_read_only", onOff[id.ReadOnly]}}
}

// tellRole reports those that are new to the client.
func (e *Engine) tellRole() {
	id, _ := e.Identity()
	for i, p := range id.roleParameters() {
		if e.toldRole[i] != p[1] {
			e.toldRole[i] = p[1]
			e.Send(&pgproto3.ParameterStatus{Name: p[0], Value: p[1]})
		}
	}
}

func (e *Engine) tellIdentity(query string) *Error {
	id, pid := e.Identity()
	if id.Trouble != nil {
		return id.Trouble
	}
	row := id.Row
	if query == role.ProbeQuery && id.Garbage == "" {
		row = id.probeRow
	}
	e.Send(&pgproto3.DataRow{Values: row(pid)})
	return e.complete("SELECT 1")
}

// SetIdentity changes what the server says of itself, and with it whether it takes writes; sessions that are open included.
func (s *Server) SetIdentity(id Identity) {
	s.mu.Lock()
	s.identity = id
	s.mu.Unlock()
}

// Identity is what the server says of itself.
func (s *Server) Identity() Identity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.identity
}

// identityColumns is made once: most of what a simulated cluster is asked is who it is.
var identityColumns = map[string]*pgproto3.RowDescription{
	role.IdentityQuery: unnamedColumns(len(Ordinary().Row(0))),
	role.ProbeQuery:    unnamedColumns(len(Ordinary().probeRow(0))),
}

func unnamedColumns(n int) *pgproto3.RowDescription {
	return &pgproto3.RowDescription{Fields: slices.Repeat([]pgproto3.FieldDescription{column("?column?")}, n)}
}
