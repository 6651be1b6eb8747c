package dropin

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
	. "fencepost/test/e2e"
)

// load runs transactions on four clients (forty in a full run), each with a new connection after so many, until the function that it returns is called.
func load(b *Bouncer, each int) (stop func()) {
	var over atomic.Bool
	var done atomic.Int64
	result := make(chan error, 1)
	clients := 4
	if Full {
		clients = 40
	}
	go func() {
		result <- Together(clients, func(int) (err error) {
			for err == nil && !over.Load() {
				err = b.With(func(c *Raw) (err error) {
					for i := 0; i < each && err == nil && !over.Load(); i++ {
						err = c.Hold(Conversation{{Script(Query("BEGIN")), "C[BEGIN] Z[T]"}, {Script(Query("SELECT pg_sleep(0.005); END")), "T D[] C[SELECT 1] C[COMMIT] Z[I]"}})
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
		Should(b.T, <-result)
		b.T.Log(done.Load(), "transactions")
	}
}

// A successor serves the port, and the transaction under way ends at the old process. In a full run: twenty times, under load.
func TestRestarts(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	for _, way := range []string{"-R", "so_reuseport", "socket activation"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			b := LayBouncer(t, l, PlainINI+fmt.Sprintf("log_connections=0\nlog_disconnections=0\nadmin_http=%s\nso_reuseport=%t", FreeAddr(t), way == "so_reuseport"))
			var socket *os.File
			if way == "socket activation" {
				ln, err := net.Listen("tcp", b.Place.Addr)
				Must(t, err)
				socket, err = ln.(*net.TCPListener).File()
				Must(t, errors.Join(err, ln.Close()))
				defer socket.Close()
			}
			next, rounds := b.Start(socket), 2
			if Full {
				rounds = 20
				defer load(b, 1)()
			}
			for range rounds {
				old, c := next, b.Holder()
				if socket == nil {
					next = b.Start(nil, fmt.Sprint("--reboot=", way == "-R"))
				}
				if way != "-R" {
					Must(t, old.Process.Signal(syscall.SIGTERM))
				}
				b.Logs(fmt.Sprintf(`\[%d\] LOG shutting down`, old.Process.Pid))
				c.Says(t, "C[COMMIT] Z[I]", Query("COMMIT"))
				c.Terminate()
				Must(t, old.Wait())
				if socket != nil {
					next = b.Start(socket)
				} else {
					_, err := os.Stat(b.Words.Replace("$DIR/.s.PGSQL.$PORT"))
					Must(t, err)
				}
			}
			b.Client().Asks(t, "SELECT 1", "1")
		})
	}
}

// A process that ends while its successor starts leaves the sockets usable.
func TestSigtermDuringTakeover(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"so_reuseport=1")
	old := b.Start(nil)
	in, err := supervisor.TakeOver(&config.Fencepost{UnixSocketDir: b.Dir, ListenPort: b.Port()})
	Must(t, errors.Join(err, old.Process.Signal(syscall.SIGTERM), old.Wait()))
	runtime.KeepAlive(&in) // a collected connection would end the takeover
	Same(t, "sockets", len(in.Listeners), 2)
	for _, ln := range in.Listeners {
		c, err := net.DialTimeout(ln.Addr().Network(), ln.Addr().String(), Patience)
		Must(t, err)
		Must(t, errors.Join(c.Close(), ln.Close()))
	}
}

// Reloads that change the limits every 200 ms drop no client, and made-up names leave no pool. FENCEPOST_E2E_FOR=5m: that long, with 1,200 names.
func TestReloadsUnderLoad(t *testing.T) {
	t.Parallel()
	web := FreeAddr(t)
	ini := "[databases]\n* = host=127.0.0.1 port=$PGPORT\n" + PlainINI + "admin_http=" + web + "\n"
	b := LayBouncer(t, BareLab(t), ini)
	b.Start(nil)
	d, _ := time.ParseDuration(os.Getenv("FENCEPOST_E2E_FOR")) // 0 without
	stop, tick := load(b, math.MaxInt), time.Tick(200*time.Millisecond)
	for i := range max(3, int(d.Milliseconds()/200)) {
		b.File("pgbouncer.ini", ini+fmt.Sprintf("default_pool_size=%d\nmax_user_connections=%d", 1+i%4, 2+i%3))
		order(b, "RELOAD")
		if i < 1200 {
			if _, err := Login(b.Place.Addr, fmt.Sprint("false", i)); err == nil || !strings.Contains(err.Error(), "3D000") {
				t.Error(err)
			}
		}
		<-tick
	}
	stop()
	Await(t, "the pools of false names are gone", func() bool { return !strings.Contains(order(b, "SHOW POOLS"), "D[false") })
	Await(t, "their metrics are gone", func() bool {
		r, err := http.Get("http://" + web + "/metrics") //nolint:noctx // on loopback
		Must(t, err)
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		Must(t, err)
		return strings.Contains(string(text), `database="app"`) && !strings.Contains(string(text), `database="false`)
	})
}
