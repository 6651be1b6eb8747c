//go:build linux

package troubles

import (
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/test/kit/fakedns"
)

// table has all troubles. The rows start in this order, so those that wait longest come first.
var table = slices.Concat(network, names, servers, clocks, disks, logs, files, certificates, limits, surroundings, changeLog)

var network = []trouble{
	{name: "a NAT has forgotten the idle connections", pgbouncer: serves, play: func(r *run) {
		resets := r.behindNAT(25 * time.Second)
		r.startWell()
		client := r.session()
		r.pass(35 * time.Second)
		r.servesSession(client)
		r.witness("the NAT has reset a connection", func() bool { return resets.Load() > 0 })
	}},
	{name: "the network to the server is down for a while", pgbouncer: serves, play: func(r *run) {
		way := r.route(r.ip(1))
		r.settings.server = way.Addr()
		r.startWell()
		client := r.session()
		r.must(way.Cut())
		r.pass(15 * time.Second)
		way.Heal()
		r.servesSession(client)
	}},
	{name: "listen_addr has a virtual IP that is elsewhere", pgbouncer: serves, play: func(r *run) {
		r.set("listen_addr", "192.0.2.1, 127.0.0.1")
		r.start()
		r.serves()
	}},
	{name: "listen_addr has an address twice", pgbouncer: serves, play: func(r *run) {
		r.set("listen_addr", "localhost, 127.0.0.1")
		r.start()
		r.serves()
	}},
	{name: "listen_addr has the wildcards of both families", pgbouncer: serves, play: func(r *run) {
		r.set("listen_addr", "::, 0.0.0.0")
		r.start()
		r.serves()
		r.servesAt("::1")
	}},
	{name: "listen_addr has only the wildcard of IPv4", pgbouncer: refuses("connection refused", "connection refused"), play: func(r *run) {
		r.set("listen_addr", "0.0.0.0")
		r.startWell()
		r.servesAt("::1")
	}},
	{name: "scanners and health checks speak other protocols", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.crowd(10, "GET / HTTP/1.1\r\n\r\n")
		r.crowd(10, "\x00\x00")
		r.crowd(10, "")
		r.serves()
	}},
}

var names = []trouble{
	{name: "the first name server is silent", pgbouncer: serves, play: func(r *run) {
		dns := r.nameServers(2)
		r.route(r.ip(1))
		dns[1].Answers(r.ip(1).String())
		r.start()
		r.servesSoon()
		r.witnessQueries(dns[0])
	}},
	{name: "the first address of a name drops packets", pgbouncer: serves, play: func(r *run) {
		r.must(r.route(r.ip(1)).Cut())
		r.route(r.ip(2))
		r.nameServers(1)[0].Answers(r.ip(1).String(), r.ip(2).String())
		r.set("server_connect_timeout", 5*time.Second)
		r.set("server_login_retry", time.Second)
		r.start()
		r.servesSoon()
	}},
	{name: "the first address of a name refuses", pgbouncer: serves, play: func(r *run) {
		r.route(r.ip(2))
		r.nameServers(1)[0].Answers(r.ip(1).String(), r.ip(2).String())
		r.set("server_login_retry", time.Second)
		r.start()
		r.servesSoon()
	}},
	{name: "DNS fails while the pool has connections", pgbouncer: serves, play: func(r *run) {
		dns := r.nameServers(1)[0]
		r.route(r.ip(1))
		dns.Answers(r.ip(1).String())
		r.set("dns_max_ttl", time.Second)
		r.startWell()
		dns.Fails(fakedns.ServerFailure)
		r.pass(5 * time.Second)
		r.serves()
	}},
	{name: "DNS fails and the pool needs a connection within dns_max_ttl", pgbouncer: serves, play: func(r *run) {
		dns := r.nameServers(1)[0]
		way := r.route(r.ip(1))
		dns.Answers(r.ip(1).String())
		r.set("dns_max_ttl", time.Hour)
		r.startWell()
		dns.Fails(fakedns.ServerFailure)
		way.Reset()
		r.servesSoon()
	}},
	{name: "the name does not exist yet at the start", pgbouncer: serves, play: func(r *run) {
		dns := r.nameServers(1)[0]
		r.route(r.ip(1))
		dns.Fails(fakedns.NoSuchName)
		r.set("server_login_retry", time.Second)
		r.start()
		r.visitInVain()
		r.witnessQueries(dns)
		dns.Answers(r.ip(1).String())
		r.servesSoon()
	}},
	{name: "the server moves to another address", pgbouncer: serves, play: func(r *run) {
		dns := r.nameServers(1)[0]
		old := r.route(r.ip(1))
		r.route(r.ip(2))
		dns.Answers(r.ip(1).String())
		r.set("dns_max_ttl", time.Second)
		r.set("server_login_retry", time.Second)
		r.startWell()
		dns.Answers(r.ip(2).String())
		old.Lead("")
		old.Reset()
		r.servesSoon()
	}},
}

var servers = []trouble{
	{name: "a login to the server takes 4 s", pgbouncer: serves, play: func(r *run) {
		r.ownServer(nil)
		r.must(r.server.Configure(map[string]string{"pre_auth_delay": "4"}))
		r.witnessInServerLog(`"pre_auth_delay" changed`)
		r.set("server_connect_timeout", 45*time.Second)
		r.start()
		r.serves()
	}},
	{name: "a reload while the pool fills the limit of the database", pgbouncer: serves, play: func(r *run) {
		database := r.ownDatabase()
		r.ownRole()
		r.lookUpAs("monitor", database)
		r.sql("ALTER DATABASE %s CONNECTION LIMIT 5", database)
		r.startWell()
		r.keepBusy(10)
		r.witnessInServerLog(`too many connections for database "` + database)
		r.reload()
		r.pass(2 * time.Second)
		r.serves()
	}},
	{name: "connections are killed while the pool fills the limit of auth_user", pgbouncer: serves, play: func(r *run) {
		role := r.ownRole()
		r.lookUpAs(role, r.ownDatabase())
		r.sql("ALTER ROLE %s CONNECTION LIMIT 3", role)
		r.set("server_login_retry", time.Second)
		r.startWell()
		r.keepBusy(12)
		r.witnessInServerLog(`too many connections for role "` + role)
		r.endSessionsOf(role)
		r.pass(2 * time.Second)
		r.servesSoon()
	}},
	{name: "a burst of logins meets a limit of three connections", pgbouncer: serves, play: func(r *run) {
		role := r.ownRole()
		r.lookUpAs(role, r.ownDatabase())
		r.sql("ALTER ROLE %s CONNECTION LIMIT 3", role)
		r.set("auth_query", "SELECT rolname, rolpassword FROM pg_authid, pg_sleep(0.2) WHERE rolname = $1")
		r.set("server_login_retry", time.Second)
		r.start()
		r.burst(10)
		r.witnessInServerLog(`too many connections for role "` + role)
		r.servesSoon()
	}},
	{name: "the server crashes and recovers", pgbouncer: serves, play: func(r *run) {
		r.ownServer(nil)
		r.set("server_login_retry", time.Second)
		r.startWell()
		r.must(r.server.Stop(r.t.Context(), pgcluster.Immediate))
		r.visitInVain()
		r.must(r.server.Start(r.t.Context()))
		r.servesSoon()
	}},
	{name: "the server starts after the pooler", pgbouncer: serves, play: func(r *run) {
		r.ownServer(nil)
		r.must(r.server.Stop(r.t.Context(), pgcluster.Fast))
		r.set("server_login_retry", time.Second)
		r.start()
		r.visitInVain()
		r.must(r.server.Start(r.t.Context()))
		r.servesSoon()
	}},
	{name: "the server ends idle sessions", pgbouncer: serves, play: func(r *run) {
		role := r.ownRole()
		r.startWell()
		client := r.session()
		r.endSessionsOf(role)
		r.pass(3 * time.Second)
		r.servesSession(client)
	}},
	{name: "the server admits only the application's role and database", pgbouncer: serves, play: func(r *run) {
		r.ownServer(nil, "host app app 127.0.0.1/32 trust", "host all all 127.0.0.1/32 reject")
		r.start()
		r.serves()
	}},
}

var clocks = []trouble{
	{name: "the machine is suspended for 15 s", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		client := r.session()
		r.signal(syscall.SIGSTOP)
		r.witnessInProc("status", `State:\s+T`)
		r.pass(15 * time.Second)
		r.signal(syscall.SIGCONT)
		r.servesSession(client)
		r.serves()
	}},
	{name: "the machine has been up for ten years", pgbouncer: serves, play: func(r *run) {
		r.wrapper = []string{"unshare", "--time", "--monotonic", "315360000", "--boottime", "315360000"}
		r.start()
		r.serves()
		r.witnessOwnClock()
	}},
	{name: "the clock was set back by a year since the last run", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.witnessStateFile()
		r.must(r.process.Kill())
		r.postdateFiles()
		r.start()
		r.serves()
		r.witnessStateTrouble("state file read")
	}},
	{name: "the time zone does not exist", pgbouncer: serves, play: func(r *run) {
		r.before("export TZ=Nowhere/Land")
		r.start()
		r.serves()
		r.witnessInProc("environ", "TZ=Nowhere")
	}},
	{name: "the clock is before the server's certificate", pgbouncer: serves, play: func(r *run) {
		r.issue("server", validFrom(48*time.Hour))
		r.serverWithTLS()
		r.set("server_tls_sslmode", "require")
		r.start()
		r.serves()
	}},
	{name: "the clock is after the pooler's certificate", pgbouncer: serves, play: func(r *run) {
		r.requireClientTLS(validFrom(-48 * time.Hour))
		r.start()
		r.serves()
	}},
}

var logs = []trouble{
	{name: "the log's reader has ended", pgbouncer: serves, play: func(r *run) {
		reader := r.logToPipe()
		r.startWell()
		r.must(reader.Close())
		r.serves()
		r.pass(time.Second)
		r.servesUntilStopped()
	}},
	{name: "the log's reader has stopped reading", pgbouncer: fails(noAnswer), play: func(r *run) {
		r.logToPipe()
		r.startWell()
		r.fillPipe()
		r.servesUntilStopped()
	}},
	{name: "standard input and output are closed", pgbouncer: serves, play: func(r *run) {
		r.before("exec <&- >&-")
		r.start()
		r.serves()
	}},
	{name: "syslog is on and no daemon listens", pgbouncer: serves, play: func(r *run) {
		r.ownMounts()
		r.before("mount -t tmpfs none /run")
		r.before("[ ! -S /dev/log ] || mount --bind /dev/null /dev/log")
		r.set("syslog", true)
		r.start()
		r.serves()
	}},
	{name: "the log's folder is gone at a rotation", pgbouncer: fails("Cannot open logfile"), play: func(r *run) {
		r.mkdir("logs")
		r.set("logfile", r.path("logs/log"))
		r.startWell()
		r.remove("logs")
		r.signal(syscall.SIGHUP)
		r.pass(time.Second)
		r.serves()
	}},
}

var disks = []trouble{
	{name: "the disk of the log and the state file is full at the start", pgbouncer: serves, play: func(r *run) {
		r.smallDisk()
		r.fillDisk()
		r.set("logfile", r.path("disk/log"))
		r.start()
		r.witnessInProc("mounts", r.path("disk")+" tmpfs")
		r.servesUntilStopped()
	}},
	{name: "the disk of the log and the state file fills up", pgbouncer: serves, play: func(r *run) {
		r.smallDisk()
		r.set("logfile", r.path("disk/log"))
		r.startWell()
		r.fillDisk()
		for range 8 {
			r.serves()
			r.pass(500 * time.Millisecond)
		}
	}},
	{name: "the disk of the state file hangs at the start", pgbouncer: serves, play: func(r *run) {
		r.hangDisk()
		r.start()
		r.serves()
		r.witnessStateTrouble("does not answer")
	}},
	{name: "the disk of the state file begins to hang", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.hangDisk()
		r.serves()
		r.pass(5 * time.Second)
		r.reload()
		r.servesUntilStopped()
	}},
	{name: "the disk of the state file answers after 3 s", pgbouncer: serves, play: func(r *run) {
		r.delayStateFile(3 * time.Second)
		r.start()
		r.serves()
		r.witnessStateTrouble("state file read")
	}},
	{name: "the disk has become read-only", pgbouncer: serves, play: func(r *run) {
		r.mountDisk("tmpfs", "ro")
		r.start()
		r.serves()
		r.witnessStateTrouble("read-only file system")
	}},
	{name: "the folder of the state file belongs to root", pgbouncer: serves, play: func(r *run) {
		r.giveToRoot("disk")
		r.start()
		r.serves()
		r.witnessStateTrouble("cannot be written")
	}},
	{name: "the folder of the state file is missing", pgbouncer: serves, play: func(r *run) {
		r.remove("disk")
		r.start()
		r.serves()
		r.witnessStateTrouble("cannot be written")
	}},
	{name: "a crash has left files behind", pgbouncer: serves, play: func(r *run) {
		r.set("pidfile", r.path("disk/pid"))
		r.set("unix_socket_dir", r.path("disk"))
		r.startWell()
		r.must(r.process.Kill())
		r.write("disk/main.state", "\x00\x00\x00\x00")
		r.start()
		r.serves()
		r.witnessStateTrouble("cannot be used")
	}},
	{name: "a cleaner removes the socket and the pidfile", pgbouncer: serves, play: func(r *run) {
		r.mkdir("run")
		r.set("pidfile", r.path("run/pid"))
		r.set("unix_socket_dir", r.path("run"))
		r.startWell()
		r.remove("run")
		r.reload()
		r.serves()
	}},
}

// noticeTime is long enough for Fencepost, which watches its files, to act on a change.
const noticeTime = 5 * time.Second

var files = []trouble{
	{name: "userlist.txt ends with a stray line", pgbouncer: serves, play: func(r *run) {
		r.write("userlist.txt", `"app" "secret"`+"\n(1 row)\n")
		r.start()
		r.serves()
	}},
	{name: "a client tries the remark in userlist.txt as its password", pgbouncer: refuses("authentication failed", "authentication failed"),
		iniOnly: "with TOML the third field is the old password", play: func(r *run) {
			r.write("userlist.txt", `"app" "secret" "billing team"`+"\n")
			r.startWell()
			r.servesWithPassword("billing team")
		}},
	{name: "a key of TLS has a typo", pgbouncer: refuses("unknown parameter", "client_tls_sslmode"), play: func(r *run) {
		r.set("client_tls_sslmod", "require")
		r.start()
		r.serves()
	}},
	{name: "userlist.txt vanishes", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.remove("userlist.txt")
		r.pass(noticeTime)
		r.serves()
		r.reload()
		r.serves()
	}},
	{name: "userlist.txt changes its owner", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.giveToRoot("userlist.txt")
		r.reload()
		r.serves()
	}},
	{name: "a failed job leaves userlist.txt empty and does not reload", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.write("userlist.txt", "")
		r.pass(noticeTime)
		r.serves()
	}},
	{name: "the settings file is gone at a reload", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.remove(r.settingsFile())
		r.reload()
		r.serves()
	}},
	{name: "the settings file is empty at a reload", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.write(r.settingsFile(), "")
		r.reload()
		r.serves()
	}},
	{name: "the working directory is removed", pgbouncer: serves, play: func(r *run) {
		r.mkdir("release")
		r.before("cd release")
		r.startWell()
		r.remove("release")
		r.reload()
		r.serves()
	}},
}

var certificates = []trouble{
	{name: "only root can read the key and user is set", pgbouncer: serves, play: func(r *run) {
		r.requireClientTLS(nil)
		r.giveToRoot("pooler.key")
		r.uid = 0
		r.set("user", "postgres")
		r.start()
		r.serves()
	}},
	{name: "the key is gone at a reload", pgbouncer: serves, play: func(r *run) {
		r.requireClientTLS(nil)
		r.startWell()
		r.remove("pooler.key")
		r.reload()
		r.serves()
	}},
	{name: "a renewal has replaced the certificate but not yet the key", pgbouncer: serves, play: func(r *run) {
		r.requireClientTLS(nil)
		r.startWell()
		r.issue("renewed", nil)
		r.must(os.Rename(r.path("renewed.crt"), r.path("pooler.crt")))
		r.pass(noticeTime)
		r.serves()
	}},
	{name: "the server's certificate has a negative serial number", pgbouncer: serves, play: func(r *run) {
		r.issue("server", nil)
		r.negateSerial("server.crt")
		r.serverWithTLS()
		r.set("server_tls_sslmode", "prefer")
		r.start()
		r.serves()
	}},
	{name: "the server's certificate has only a common name", pgbouncer: serves, play: func(r *run) {
		r.issue("server", func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil })
		r.serverWithTLS()
		r.route(r.ip(1))
		r.nameServers(1)[0].Answers(r.ip(1).String())
		r.set("server_tls_sslmode", "verify-full")
		r.set("server_tls_ca_file", r.path("ca.crt"))
		r.start()
		r.serves()
	}},
}

var limits = []trouble{
	{name: "a crowd takes all file descriptors and leaves", pgbouncer: serves, play: func(r *run) {
		r.limit("nofile", 80)
		r.startWell()
		client := r.session()
		leave := r.crowd(100, "")
		r.witnessInProc("limits", `open files\s+80`)
		r.pass(2 * time.Second)
		r.servesSession(client)
		leave()
		r.servesSoon()
	}},
	{name: "the address space is limited to 2 GiB", pgbouncer: serves, play: func(r *run) {
		r.limit("as", 2<<30)
		r.oneCPU()
		r.start()
		r.serves()
		r.witnessInProc("limits", `address space\s+2147483648`)
	}},
	{name: "the data segment is limited to 256 MiB", pgbouncer: serves, play: func(r *run) {
		r.limit("data", 256<<20)
		r.oneCPU()
		r.start()
		r.serves()
		r.witnessInProc("limits", `data size\s+268435456`)
	}},
	{name: "the stack is limited to 256 KiB", pgbouncer: serves, play: func(r *run) {
		r.limit("stack", 256<<10)
		r.start()
		r.serves()
		r.witnessInProc("limits", `stack size\s+262144`)
	}},
	{name: "the log has reached the limit on a file's size", pgbouncer: fails("file size limit exceeded"), play: func(r *run) {
		r.limit("fsize", 1)
		r.start()
		r.servesUntilStopped()
	}},
	{name: "no memory may be locked", pgbouncer: serves, play: func(r *run) {
		r.limit("memlock", 0)
		r.start()
		r.serves()
		r.witnessInProc("limits", `locked memory\s+0`)
	}},
	{name: "the account may have 32 threads", pgbouncer: serves, play: func(r *run) {
		r.namelessAccount()
		r.limit("nproc", 32)
		r.oneCPU()
		r.start()
		r.keepBusy(10)
		r.serves()
		r.witnessInProc("limits", `processes\s+32`)
	}},
	{name: "a quota leaves a tenth of one CPU", pgbouncer: serves, play: func(r *run) {
		r.oneCPU()
		r.startWell()
		r.throttle(450*time.Millisecond, 50*time.Millisecond)
		r.witnessInProc("status", `State:\s+T`)
		r.pass(3 * time.Second)
		r.serves()
	}},
}

var surroundings = []trouble{
	{name: "the account has no name and no home", pgbouncer: serves, play: func(r *run) {
		r.namelessAccount()
		r.start()
		r.serves()
		r.witnessInProc("status", fmt.Sprintf(`Uid:\s+%d`, r.uid))
	}},
	{name: "procfs and sysfs are not mounted", pgbouncer: serves, play: func(r *run) {
		r.ownMounts()
		r.before("mount -t tmpfs none /sys")
		r.before("mount -t tmpfs none /proc")
		r.start()
		r.serves()
		r.witnessInProc("mounts", "/proc tmpfs")
	}},
	{name: "the environment has variables that were meant for psql", pgbouncer: serves, play: func(r *run) {
		r.before("export PGSERVICE=gone PGCONNECT_TIMEOUT=10s PGSSLROOTCERT=/gone PGTARGETSESSIONATTRS=standby PGREQUIREAUTH=gss")
		r.start()
		r.serves()
		r.witnessInProc("environ", "PGSERVICE=gone")
	}},
	{name: "reloads come in a burst", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		client := r.session()
		for range 20 {
			r.signal(syscall.SIGHUP)
			r.servesSession(client)
		}
		r.serves()
	}},
}

// changeLog has troubles that once were faults of PgBouncer. The missing settings file and the stale pidfile above are such too.
var changeLog = []trouble{
	{name: "signals interrupt the first connections", pgbouncer: serves, play: func(r *run) {
		r.start()
		r.throttle(2*time.Millisecond, 2*time.Millisecond)
		r.witnessInProc("status", `State:\s+T`)
		r.serves()
	}},
	{name: "TLS handshakes fail or stop halfway", pgbouncer: serves, play: func(r *run) {
		const sslRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f"
		r.requireClientTLS(nil)
		r.startWell()
		r.crowd(20, sslRequest)
		r.crowd(20, sslRequest+"no handshake")
		r.serves()
	}},
	{name: "a reload comes while TLS connections to the server are open", pgbouncer: serves, play: func(r *run) {
		r.issue("server", nil)
		r.serverWithTLS()
		r.set("server_tls_sslmode", "require")
		r.startWell()
		client := r.session()
		r.keepBusy(3)
		r.reload()
		r.servesSession(client)
		r.serves()
	}},
	{name: "a reload shrinks a busy pool", pgbouncer: serves, play: func(r *run) {
		r.startWell()
		r.keepBusy(4)
		r.set("default_pool_size", 1)
		r.write(r.settingsFile(), r.settings.text(r.who))
		r.reload()
		r.serves()
	}},
}
