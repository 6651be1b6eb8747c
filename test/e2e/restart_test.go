package e2e

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"fencepost/internal/config"
	"fencepost/supervisor"
)

// load runs transactions on four clients (forty in a full run), each with a new connection after so many, until the function that it returns is called.
func (b *bouncer) load(each int) (stop func()) {
	var over atomic.Bool
	var done atomic.Int64
	result := make(chan error, 1)
	clients := 4
	if full {
		clients = 40
	}
	go func() {
		result <- together(clients, func(int) (err error) {
			for err == nil && !over.Load() {
				err = b.with(func(c *raw) (err error) {
					for i := 0; i < each && err == nil && !over.Load(); i++ {
						err = c.hold(conversation{{script(query("BEGIN")), "C[BEGIN] Z[T]"}, {script(query("SELECT pg_sleep(0.005); END")), "T D[] C[SELECT 1] C[COMMIT] Z[I]"}})
						done.Add(1)
					}
					return err
				})
			}
			return err
		})
	}()
	return func() {
		over.Store(true)
		should(b.t, <-result)
		b.t.Log(done.Load(), "transactions")
	}
}

// A successor serves the port, and the transaction under way ends at the old process. In a full run: twenty times, under load.
func TestRestarts(t *testing.T) {
	t.Parallel()
	l := bareLab(t)
	for _, way := range []string{"-R", "so_reuseport", "socket activation"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			b := layBouncer(t, l, plainINI+fmt.Sprintf("log_connections=0\nlog_disconnections=0\nadmin_http=%s\nso_reuseport=%t", freeAddr(t), way == "so_reuseport"))
			var socket *os.File
			if way == "socket activation" {
				ln, err := net.Listen("tcp", b.place.addr)
				must(t, err)
				socket, err = ln.(*net.TCPListener).File()
				must(t, errors.Join(err, ln.Close()))
				defer socket.Close()
			}
			next, rounds := b.start(socket), 2
			if full {
				rounds = 20
				defer b.load(1)()
			}
			for range rounds {
				old, c := next, b.holder()
				if socket == nil {
					next = b.start(nil, fmt.Sprint("--reboot=", way == "-R"))
				}
				if way != "-R" {
					must(t, old.Process.Signal(syscall.SIGTERM))
				}
				b.logs(fmt.Sprintf(`\[%d\] LOG shutting down`, old.Process.Pid))
				c.says(t, "C[COMMIT] Z[I]", query("COMMIT"))
				c.close()
				must(t, old.Wait())
				if socket != nil {
					next = b.start(socket)
				} else {
					_, err := os.Stat(b.words.Replace("$DIR/.s.PGSQL.$PORT"))
					must(t, err)
				}
			}
			b.client().asks(t, "SELECT 1", "1")
		})
	}
}

// A process that ends while its successor starts leaves the sockets usable.
func TestSigtermDuringTakeover(t *testing.T) {
	t.Parallel()
	b := layBouncer(t, bareLab(t), plainINI+"so_reuseport=1")
	old := b.start(nil)
	in, err := supervisor.TakeOver(&config.Fencepost{UnixSocketDir: b.dir, ListenPort: b.port()})
	must(t, errors.Join(err, old.Process.Signal(syscall.SIGTERM), old.Wait()))
	runtime.KeepAlive(&in) // a collected connection would end the takeover
	same(t, "sockets", len(in.Listeners), 2)
	for _, ln := range in.Listeners {
		c, err := net.DialTimeout(ln.Addr().Network(), ln.Addr().String(), patience)
		must(t, err)
		must(t, errors.Join(c.Close(), ln.Close()))
	}
}

// Reloads that change the limits every 200 ms drop no client, and made-up names leave no pool. FENCEPOST_E2E_FOR=5m: that long, with 1,200 names.
func TestReloadsUnderLoad(t *testing.T) {
	t.Parallel()
	web := freeAddr(t)
	ini := "[databases]\n* = host=127.0.0.1 port=$PGPORT\n" + plainINI + "admin_http=" + web + "\n"
	b := layBouncer(t, bareLab(t), ini)
	b.start(nil)
	d, _ := time.ParseDuration(os.Getenv("FENCEPOST_E2E_FOR")) // 0 without
	stop, tick := b.load(math.MaxInt), time.Tick(200*time.Millisecond)
	for i := range max(3, int(d.Milliseconds()/200)) {
		b.file("pgbouncer.ini", ini+fmt.Sprintf("default_pool_size=%d\nmax_user_connections=%d", 1+i%4, 2+i%3))
		b.order("RELOAD")
		if i < 1200 {
			if _, err := login(b.place.addr, fmt.Sprint("false", i)); err == nil || !strings.Contains(err.Error(), "3D000") {
				t.Error(err)
			}
		}
		<-tick
	}
	stop()
	await(t, "the pools of false names are gone", func() bool { return !strings.Contains(b.order("SHOW POOLS"), "D[false") })
	await(t, "their metrics are gone", func() bool {
		r, err := http.Get("http://" + web + "/metrics") //nolint:noctx // on loopback
		must(t, err)
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		must(t, err)
		return strings.Contains(string(text), `database="app"`) && !strings.Contains(string(text), `database="false`)
	})
}
