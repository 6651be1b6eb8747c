package arm

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// iniTemplate leaves every limit and timeout at PgBouncer's default.
const iniTemplate = `[databases]
%s = host=%s port=%s target_session_attrs=read-write

[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %d
unix_socket_dir =
auth_type = trust
auth_file = %s
admin_users = %s
pool_mode = %s
default_pool_size = %d
max_client_conn = 1000
log_connections = 0
log_disconnections = 0
`

func (r *Running) startINI(ctx context.Context, s *Setup) (err error) {
	defer try.Catch(&err)
	dir := try.Get(program.Folder(s.Dir, r.Name, nil))
	var hosts, ports []string
	for _, h := range s.Hosts {
		host, port, err := net.SplitHostPort(h.Addr)
		try.To(err)
		hosts = append(hosts, host)
		ports = append(ports, port)
	}
	_, listenPort, err := pgcluster.FreeAddr()
	try.To(err)
	userlist, file := filepath.Join(dir, "userlist.txt"), filepath.Join(dir, "pgbouncer.ini")
	try.To(os.WriteFile(userlist, fmt.Appendf(nil, "%q \"\"\n%q \"\"\n", s.User, admin), 0o600))
	text := fmt.Sprintf(iniTemplate, s.Database, strings.Join(hosts, ","), strings.Join(ports, ","), listenPort, userlist, admin, s.Mode, s.Pool)
	try.To(os.WriteFile(file, []byte(text), 0o600))

	howToReach := product.Settings{"fencepost": {"listen_port": listenPort, "admin_http": "", "admin_users": []string{admin}}}
	f := try.Get(product.Start(ctx, product.Config{Name: r.Name, Program: s.Programs.Fencepost, Args: []string{"pgbouncer"},
		Dir: dir, File: file, Settings: howToReach}))
	r.runsFencepost(f, s, syscall.SIGQUIT)
	return r.connectTo(s, "", f.Addr)
}
