package show

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/config"
)

// These are the values of frontend.ClientRow.State that this package treats specially.
const (
	clientStateLogin = "login"
	clientStateEnded = "ended"
)

// unixAddr is what PgBouncer shows as the address of a Unix socket. The port shown with it is the number in the socket's name.
const unixAddr = "unix"

// socketRow is a connection of a client or to a server. PgBouncer shows both with the same columns.
type socketRow struct {
	kind                  string // "C" for a client, "S" for a server
	id                    uint64
	linkedID              uint64 // the id of the connection at the other end of a lease, or 0
	user, database        string
	replication           string
	state                 string
	remote, local         string
	remotePort, localPort int
	connected, requested  time.Time
	tls                   string
	application           string

	// Only clients have these fields.
	wait   time.Duration
	pinned string

	// Only servers have these fields.
	closeNeeded bool
	pid         uint32
	host        string
}

var socketColumns = Columns[socketRow]{
	{"type", Text, func(s *socketRow) any { return s.kind }},
	{"user", Text, func(s *socketRow) any { return s.user }},
	{"database", Text, func(s *socketRow) any { return s.database }},
	{"replication", Text, func(s *socketRow) any { return s.replication }},
	{"state", Text, func(s *socketRow) any { return s.state }},
	{"addr", Text, func(s *socketRow) any { return s.remote }},
	{"port", Int4, func(s *socketRow) any { return s.remotePort }},
	{"local_addr", Text, func(s *socketRow) any { return s.local }},
	{"local_port", Int4, func(s *socketRow) any { return s.localPort }},
	{"connect_time", Text, func(s *socketRow) any { return formatTimestamp(s.connected) }},
	{"request_time", Text, func(s *socketRow) any { return formatTimestamp(s.requested) }},
	{"wait", Int4, func(s *socketRow) any { return wholeSeconds(s.wait) }},
	{"wait_us", Int4, func(s *socketRow) any { return subsecondMicros(s.wait) }},
	{"close_needed", Int4, func(s *socketRow) any { return s.closeNeeded }},
	{"ptr", Text, func(s *socketRow) any { return formatIDAsPointer(s.id) }},
	{"link", Text, func(s *socketRow) any { return formatIDAsPointer(s.linkedID) }},
	{"remote_pid", Int4, func(s *socketRow) any { return uint64(s.pid) }},
	{"tls", Text, func(s *socketRow) any { return s.tls }},
	{"application_name", Text, func(s *socketRow) any { return s.application }},
	{"prepared_statements", Int4, alwaysZero[socketRow]},
	{"id", Int4, func(s *socketRow) any { return s.id }},
}

var extraClientColumns = Columns[socketRow]{
	{"pinned", Text, func(s *socketRow) any { return s.pinned }},
}

var extraServerColumns = Columns[socketRow]{
	{"host", Text, func(s *socketRow) any { return NullIfEmpty(s.host) }},
}

// bufferColumns describe PgBouncer's packet buffers, which Fencepost does not have.
var bufferColumns = Columns[socketRow]{
	{"recv_pos", Int4, alwaysZero[socketRow]},
	{"pkt_pos", Int4, alwaysZero[socketRow]},
	{"pkt_remain", Int4, alwaysZero[socketRow]},
	{"send_pos", Int4, alwaysZero[socketRow]},
	{"send_remain", Int4, alwaysZero[socketRow]},
	{"pkt_avail", Int4, alwaysZero[socketRow]},
	{"send_avail", Int4, alwaysZero[socketRow]},
}

// showClients is SHOW CLIENTS. PgBouncer omits clients that are still logging in, but here they appear with the state login. The columns
// ptr and link are IDs and not addresses: a client's link is the ptr of its server connection. The column pinned, which PgBouncer does not
// have, says why a client keeps its server connection between transactions although the pool mode is not session.
func showClients(x *Request) (*Table, error) {
	sockets, err := x.clientSockets()
	if err != nil {
		return nil, err
	}
	return withFencepostColumns(x, socketColumns, extraClientColumns).BuildTable(sockets), nil
}

func (x *Request) clientSockets() ([]socketRow, error) {
	rows, err := introspect.ClientRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	port := x.Process.Config().Fencepost.ListenPort
	sockets := make([]socketRow, 0, len(rows))
	for i := range rows {
		r := &rows[i]
		if r.State == clientStateEnded {
			continue
		}
		requested := r.Requested
		if requested.IsZero() {
			requested = r.Connected
		}
		remote, remotePort := splitAddrPort(r.Remote, port)
		local, localPort := splitAddrPort(r.Local, port)
		sockets = append(sockets, socketRow{
			kind: "C", id: r.ID, linkedID: r.Backend,
			user: cmp.Or(r.User, "(nouser)"), database: cmp.Or(r.Database, "(nodb)"), replication: r.Replication.String(), state: r.State,
			remote: remote, remotePort: remotePort, local: local, localPort: localPort,
			connected: r.Connected, requested: requested, tls: r.TLS, application: r.ApplicationName,
			wait: r.Wait, pinned: r.Pinned,
		})
	}
	return sockets, nil
}

func splitAddrPort(a netip.AddrPort, port int) (string, int) {
	if !a.IsValid() {
		return unixAddr, port
	}
	return a.Addr().Unmap().String(), int(a.Port())
}

// serverStates are PgBouncer's names for the states of a server connection. "used" stands for a connection that is being cleaned up after a
// client, or is being closed.
var serverStates = map[pool.State]string{pool.Dialling: "new", pool.Idle: "idle", pool.Leased: "active", pool.Cleaning: "used", pool.Closing: "used"}

// showServers is SHOW SERVERS. The column request_time is when the connection entered its current state. The column host, which PgBouncer
// does not have, names the shard's host that the connection goes to. It is set even while the connection is being opened, and for a Unix
// socket.
func showServers(x *Request) (*Table, error) {
	sockets, err := x.serverSockets()
	if err != nil {
		return nil, err
	}
	return withFencepostColumns(x, socketColumns, extraServerColumns).BuildTable(sockets), nil
}

func (x *Request) serverSockets() ([]socketRow, error) {
	rows, err := ask.LaneRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	cl, err := introspect.ClientRows(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	holders := map[uint64]uint64{}
	for i := range cl {
		if cl[i].Backend != 0 {
			holders[cl[i].Backend] = cl[i].ID
		}
	}
	type server struct {
		key lane.PoolKey
		lane.BackendRow
	}
	var all []server
	for i := range rows {
		for _, b := range rows[i].Backends {
			all = append(all, server{rows[i].Pool, b})
		}
	}
	slices.SortFunc(all, func(a, b server) int { return cmp.Compare(a.ID, b.ID) })
	sockets := make([]socketRow, 0, len(all))
	for i := range all {
		b := &all[i]
		state := serverStates[b.State]
		if introspect.IsBeingCanceled(&b.BackendRow) {
			state = "being_canceled"
		}
		remotePort, localPort := int(b.RemotePort), int(b.LocalPort)
		if b.Remote == unixAddr {
			_, p := config.Host{Addr: b.Host}.HostPort()
			remotePort, localPort = int(p), int(p)
		}
		sockets = append(sockets, socketRow{
			kind: "S", id: b.ID, linkedID: holders[b.ID],
			user: b.key.ServerUser, database: b.key.Database, replication: b.key.Replication.String(), state: state,
			remote: b.Remote, remotePort: remotePort, local: b.Local, localPort: localPort,
			connected: b.Opened, requested: b.Since, tls: b.TLS, application: b.ApplicationName,
			closeNeeded: b.Retiring || b.State == pool.Closing, pid: b.PID, host: b.Host,
		})
	}
	return sockets, nil
}

// showSockets is SHOW SOCKETS and SHOW ACTIVE_SOCKETS: clients, then servers.
func showSockets(x *Request) (*Table, error) {
	clients, err := x.clientSockets()
	if err != nil {
		return nil, err
	}
	servers, err := x.serverSockets()
	if err != nil {
		return nil, err
	}
	return slices.Concat(socketColumns, bufferColumns).BuildTable(append(clients, servers...)), nil
}
