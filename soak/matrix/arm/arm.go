// Package arm has what the failover matrix compares: Fencepost, a Fencepost made to fail, PgBouncer in two arrangements,
// and a driver that knows all servers. Each is set up as its own documentation has it, with limits a little shorter than
// its defaults where those would have it wait longer than the matrix looks.
package arm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
)

// The arms.
const (
	Fencepost = "fencepost"         // cmd/fencepost, told all hosts and nothing of their roles
	Control   = "control"           // Fencepost with an election that looks every 5 s, and without fences
	Fixed     = "pgbouncer-fixed"   // PgBouncer on the host that was the primary when the run began
	Balanced  = "pgbouncer-haproxy" // a PgBouncer for each host, behind HAProxy with a role check
	Direct    = "direct"            // the driver's own list of hosts, target_session_attrs=read-write

	Smallest      = "fencepost-smallest" // Fencepost on the smallest TOML file
	INI           = "fencepost-ini"      // Fencepost on a pgbouncer.ini with target_session_attrs=read-write
	Resolve       = "fencepost-resolve"  // Fencepost with resolve_commits
	StatusControl = "control-status"     // the same, but it believes the status of a transaction ID alone
)

// Names are all arms, in the order in which they run.
var Names = []string{Fencepost, Smallest, INI, Resolve, Control, StatusControl, Balanced, Fixed, Direct}

// IsProduct reports whether an arm is Fencepost as it is released, which must keep its promises.
func IsProduct(name string) bool {
	return slices.Contains([]string{Fencepost, Smallest, INI, Resolve}, name)
}

// IsFencepost reports whether an arm is Fencepost or one of its controls.
func IsFencepost(name string) bool {
	return IsProduct(name) || name == Control || name == StatusControl
}

// Resolves reports whether an arm has resolve_commits on.
func Resolves(name string) bool { return name == Resolve || name == StatusControl }

// ApplicationName is the clients', by which the servers' logs tell them from others.
const ApplicationName = "matrix"

// Host is a server as the arm may reach it.
type Host struct{ Name, Addr string }

// Setup is what an arm is told.
type Setup struct {
	Dir            string // working folder, which every account may enter
	Hosts          []Host
	Primary        int // the index of the host that is the primary now
	User, Database string
	Mode           string    // pool_mode
	Pool           int       // server connections per pool
	Warm           int       // Fencepost's failover_warm
	Security       *Security // nil: plain text and no passwords
	Programs       *Programs
}

// Running is an arm that takes clients. Stop ends it.
type Running struct {
	Name    string
	Connect *pgx.ConnConfig // where clients connect, and as whom
	// PerClient: nothing stands between the clients and the servers.
	PerClient bool
	// Fixed: it has to be started anew when the primary has changed hands for good.
	Fixed bool
	// Version for the report.
	Version string

	procs     []*program.Process
	ends      []func()           // called by Stop, the last one first
	fencepost *product.Fencepost // nil: another arm
	said      figures.List[Said]
}

// Start starts an arm, and returns when it accepts connections.
func Start(ctx context.Context, name string, s Setup) (*Running, error) {
	r := &Running{Name: name}
	start := map[string]func(context.Context, *Setup) error{
		Fencepost: r.startFencepost, Control: r.startControl, Fixed: r.startFixed, Balanced: r.startBalanced, Direct: r.startDirect,
		Smallest: r.startSmallest, INI: r.startINI, Resolve: r.startResolve, StatusControl: r.startStatusControl,
	}[name]
	if start == nil {
		return nil, fmt.Errorf("no arm is called %q: there are %s", name, strings.Join(Names, ", "))
	}
	if err := start(ctx, &s); err != nil {
		r.Stop()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

// Stop ends the arm's programs.
func (r *Running) Stop() {
	for _, end := range slices.Backward(r.ends) {
		end()
	}
	r.ends = nil
}

// Alive is nil while all programs of the arm are there.
func (r *Running) Alive() error {
	var errs []error
	for _, p := range r.procs {
		errs = append(errs, p.Alive())
	}
	return errors.Join(errs...)
}

// Logs are the files that the arm's programs print to.
func (r *Running) Logs() []string {
	var files []string
	for _, p := range r.procs {
		files = append(files, p.Log())
	}
	return files
}

// Forget tells the arm that the highest timeline it has seen does not count any more, if it knows of such a thing.
func (r *Running) Forget(ctx context.Context) error {
	if r.fencepost == nil {
		return nil
	}
	console := r.fencepost.OpenConsole()
	defer console.Close()
	shard, err := onlyShard(ctx, console)
	if err != nil {
		return err
	}
	_, err = console.Run(ctx, "FORGET "+shard["name"])
	return err
}

// Said is what the arm has said of itself so far, if it is one that says something.
func (r *Running) Said() []Said { return r.said.All() }

// startDirect needs no program.
func (r *Running) startDirect(_ context.Context, s *Setup) error {
	var addrs []string
	for _, h := range s.Hosts {
		addrs = append(addrs, h.Addr)
	}
	r.PerClient = true
	r.Version = "pgx " + pgxVersion()
	return r.connectTo(s, "sslmode=disable&target_session_attrs=read-write", addrs...)
}

// connectTo says where clients connect.
func (r *Running) connectTo(s *Setup, query string, addrs ...string) (err error) {
	r.Connect, err = pgx.ParseConfig(fmt.Sprintf("postgres://%s@%s/%s?%s&application_name=%s", s.User, strings.Join(addrs, ","), s.Database,
		cmp.Or(query, "sslmode=disable"), ApplicationName))
	return err
}
