package show

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/survey"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
	"fencepost/internal/config"
)

// States of a client in ClientRow.State that mean something here.
const (
	login = "login"
	ended = "ended"
)

// unixAddr is what PgBouncer shows as the address of a Unix socket; its port is the one in the socket's name.
const unixAddr = "unix"

func socketTable() *Table {
	return &Table{Columns: "ssssssisissiiississii", Names: []string{"type", "user", "database", "replication", "state", "addr", "port",
		"local_addr", "local_port", "connect_time", "request_time", "wait", "wait_us", "close_needed", "ptr", "link",
		"remote_pid", "tls", "application_name", "prepared_statements", "id"}}
}

// showClients is SHOW CLIENTS. PgBouncer leaves clients that still log in out; here they have the state login. ptr and
// link are not addresses but ids: a client's link is the ptr of its server connection. pinned, which PgBouncer has not, says why a
// client keeps its server connection between transactions although the pool mode is not session.
func showClients(x *Request) (*Table, error) {
	rows, err := survey.Clients(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	port := x.Process.Config().Fencepost.ListenPort
	t := socketTable()
	t.Columns, t.Names = t.Columns+"s", append(t.Names, "pinned")
	for i := range rows {
		r := &rows[i]
		if r.State == ended {
			continue
		}
		requested := r.Requested
		if requested.IsZero() {
			requested = r.Connected
		}
		remote, remotePort := address(r.Remote, port)
		local, localPort := address(r.Local, port)
		t.Add("C", cmp.Or(r.User, "(nouser)"), cmp.Or(r.Database, "(nodb)"), r.Replication.String(), r.State, remote, remotePort, local, localPort,
			timestamp(r.Connected), timestamp(requested), whole(r.Wait), micros(r.Wait), 0, pointer(r.ID), pointer(r.Backend), 0, r.TLS,
			r.ApplicationName, 0, r.ID, r.Pinned)
	}
	return x.ownColumns(t, len(socketTable().Names)), nil
}

// ownColumns drops the columns after the first n, which PgBouncer lacks, under like_pgbouncer: some tools tell its version by their number.
func (x *Request) ownColumns(t *Table, n int) *Table {
	if x.Process.Config().Fencepost.LikePgBouncer {
		t.Columns, t.Names = t.Columns[:n], t.Names[:n]
		for i := range t.rows {
			t.rows[i] = t.rows[i][:n]
		}
	}
	return t
}

func address(a netip.AddrPort, port int) (string, int) {
	if !a.IsValid() {
		return unixAddr, port
	}
	return a.Addr().Unmap().String(), int(a.Port())
}

// serverStates are PgBouncer's names for the states of a server connection. used stands for one that is being cleaned
// after a client or being closed.
var serverStates = map[pool.State]string{pool.Dialling: "new", pool.Idle: "idle", pool.Leased: "active", pool.Cleaning: "used", pool.Closing: "used"}

// showServers is SHOW SERVERS. request_time is when the connection came into its present state. host, which PgBouncer has
// not, is the host of the shard that it goes to, also before it is connected and through a Unix socket.
func showServers(x *Request) (*Table, error) {
	rows, err := ask.Lanes(x.Context, x.Process)
	if err != nil {
		return nil, err
	}
	cl, err := survey.Clients(x.Context, x.Process)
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
	t := socketTable()
	t.Columns, t.Names = t.Columns+"s", append(t.Names, "host")
	for i := range all {
		b := &all[i]
		state := serverStates[b.State]
		if survey.BeingCanceled(&b.BackendRow) {
			state = "being_canceled"
		}
		remotePort, localPort := int(b.RemotePort), int(b.LocalPort)
		if b.Remote == unixAddr {
			_, p := config.Host{Addr: b.Host}.HostPort()
			remotePort, localPort = int(p), int(p)
		}
		t.Add("S", b.key.ServerUser, b.key.Database, b.key.Replication.String(), state, b.Remote, remotePort, b.Local, localPort,
			timestamp(b.Opened), timestamp(b.Since), 0, 0, b.Retiring || b.State == pool.Closing, pointer(b.ID), pointer(holders[b.ID]),
			uint64(b.PID), b.TLS, b.ApplicationName, 0, b.ID, OrNull(b.Host))
	}
	return x.ownColumns(t, len(socketTable().Names)), nil
}

// showSockets is SHOW SOCKETS and SHOW ACTIVE_SOCKETS: clients, then servers. PgBouncer's last columns tell of its packet buffers, which are
// not here.
func showSockets(x *Request) (*Table, error) {
	clients, err := showClients(x)
	if err != nil {
		return nil, err
	}
	servers, err := showServers(x)
	if err != nil {
		return nil, err
	}
	t := socketTable()
	shared := len(t.Names)
	buffers := []string{"recv_pos", "pkt_pos", "pkt_remain", "send_pos", "send_remain", "pkt_avail", "send_avail"}
	t.Columns, t.Names = t.Columns+strings.Repeat("i", len(buffers)), append(t.Names, buffers...)
	for _, row := range slices.Concat(clients.rows, servers.rows) {
		t.rows = append(t.rows, append(slices.Clone(row[:shared]), slices.Repeat([]string{"0"}, len(buffers))...))
	}
	return t, nil
}
