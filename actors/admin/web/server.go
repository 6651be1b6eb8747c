// Package web is the HTTP server: the status page, the metrics, the probes of health and the webhook. It knows of the process what package
// admin tells it.
package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"net"
	"net/http"
	"net/http/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sys/unix"

	"fencepost/actors/admin"
	"fencepost/actors/admin/humanize"
	"fencepost/internal/auth"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
	"fencepost/internal/metrics"
	"fencepost/internal/tlsconf"
	"fencepost/internal/tracing"
)

// Server is the HTTP server: the status page, /metrics for Prometheus, /healthz (is the process alive), /readyz (does it take
// clients) and, on a loopback address only, /debug/pprof/. Only the webhook changes anything. The exported fields are set before Serve.
type Server struct {
	Name   string          // of this process, for people
	TLS    *tlsconf.Keeper // the clients'; may be nil
	Tracer *tracing.Tracer // for its metrics; may be nil
	// ClientPolicy returns the present rules for clients' logins, by which the console's users log in here too.
	ClientPolicy func() *auth.ClientPolicy

	charts   charts
	loopback bool // the address is one
	frames   frames
	spared   sync.Map // connections that Stop closes at once
	stopping atomic.Bool
	ops      admin.ProcessControl
	log      zerolog.Logger
	http     *http.Server
	listener net.Listener
	served   chan struct{} // closed when the goroutine that accepts has ended

	refusedHeaders loglimit.SyncLimiter // limits the log lines about refused PROXY headers
	refusedLogins  loglimit.SyncLimiter
}

// NewServer makes the HTTP server of a process: Listen opens its port, Serve begins to answer.
func NewServer(ops admin.ProcessControl, log zerolog.Logger) *Server {
	return &Server{ops: ops, log: log}
}

// Listen opens addr (host:port; "" does nothing). What connects before Serve waits. reuseport lets several processes share the
// port. It is called once.
func (s *Server) Listen(addr string, reuseport bool) error {
	if addr == "" {
		return nil
	}
	lc := net.ListenConfig{}
	if reuseport {
		lc.Control = sharePort
	}
	l, err := lc.Listen(context.Background(), "tcp", addr)
	if err != nil {
		return fmt.Errorf("listen for HTTP: %w", err)
	}
	s.listener = l
	return nil
}

// Use is Listen for a socket that is open already.
func (s *Server) Use(l net.Listener) { s.listener = l }

// Listener is the socket; nil without a port.
func (s *Server) Listener() net.Listener { return s.listener }

// Serve answers until Stop. It is called once, when clients are taken: from then on /readyz says so. Without a port it does
// nothing.
func (s *Server) Serve() {
	l := s.listener
	if l == nil {
		return
	}
	s.http = &http.Server{
		Handler:           s.Handler(isLoopback(l.Addr())),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      2 * time.Minute, // a profile may be asked for that long
		IdleTimeout:       time.Minute,
		MaxHeaderBytes:    8 << 10,
		ErrorLog:          stdlog.New(httpLog{s.log}, "", 0),
		ConnContext:       func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ConnState: func(c net.Conn, state http.ConnState) {
			guard.LogPanicAndContinue(func() { s.spare(c.(*eitherConn), state == http.StateNew) })
		},
	}
	closeSpared := func() {
		s.stopping.Store(true)
		for c := range s.spared.Range {
			c.(net.Conn).Close()
		}
	}
	s.http.RegisterOnShutdown(func() { guard.LogPanicAndContinue(closeSpared) })
	s.charts.add(time.Now(), nil, 0)
	s.served = make(chan struct{})
	guard.GoRestartOnPanic(nil, func() { // ended by Stop
		if err := s.http.Serve(eitherListener{l, s}); !errors.Is(err, http.ErrServerClosed) {
			s.log.Error().Err(err).Msg("http server failed")
		}
		close(s.served)
	})
	s.log.Info().Stringer("address", l.Addr()).Msg("http server started")
}

// spare says whether Stop may close a connection at once: a page's stream never ends, and browsers open connections in advance.
func (s *Server) spare(c *eitherConn, is bool) {
	if !is || c == nil {
		s.spared.Delete(c)
	} else if s.spared.Store(c, nil); s.stopping.Load() {
		c.Close()
	}
}

// Stop ends the server: it waits for running requests until ctx ends, then cuts them off. Without a Serve it closes the port that
// may be open.
func (s *Server) Stop(ctx context.Context) error {
	if s.http == nil {
		if s.listener != nil {
			_ = s.listener.Close()
		}
		return nil
	}
	err := s.http.Shutdown(ctx)
	if err != nil {
		_ = s.http.Close()
	}
	<-s.served
	if err != nil {
		return fmt.Errorf("stop http server: %w", err)
	}
	return nil
}

func sharePort(_, _ string, c syscall.RawConn) error {
	var err error
	if cerr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
	}); cerr != nil {
		return cerr
	}
	return err
}

func isLoopback(a net.Addr) bool {
	t, ok := a.(*net.TCPAddr)
	return ok && t.IP.IsLoopback()
}

// httpLog takes what net/http has to say, which are the mistakes of its clients.
type httpLog struct{ log zerolog.Logger }

func (l httpLog) Write(p []byte) (int, error) {
	l.log.Debug().Str("error", strings.TrimSpace(string(p))).Msg("http")
	return len(p), nil
}

// Handler serves everything; loopback says that it does so on a loopback address alone. It is called once.
func (s *Server) Handler(loopback bool) http.Handler {
	s.loopback = loopback
	mux := http.NewServeMux()
	registry := metrics.NewRegistry()
	registry.MustRegister(metrics.NewCollector(MetricsSource(s.ops, s.Tracer), 0, func(err error) {
		s.log.Warn().Err(err).Msg("metrics are not complete")
	}))
	mux.Handle("GET /metrics", metrics.Handler(registry, func(r *http.Request, family string) bool {
		return family == metrics.Prefix+queryInfoMetric && !isLoggedIn(r)
	}))
	mux.Handle("POST /sources/{shard}", &webhook{ops: s.ops, log: s.log})
	mux.HandleFunc("GET /healthz", s.healthz)
	mux.HandleFunc("GET /readyz", s.readyz)
	mux.HandleFunc("GET /login", returnToHomePage)
	s.routePages(mux)
	if loopback {
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/cmdline", pprof.Cmdline)
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
	}
	return answerPanics(s.guard(mux))
}

// answerPanics turns a panic into status 500. Package http would only close the connection, and nothing would count it.
func answerPanics(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if guard.CatchPanic(func() { next.ServeHTTP(w, r) }) != nil {
			plain(w, http.StatusInternalServerError, "Fencepost had an internal error. Its log has the details.\n")
		}
	})
}

// plain answers with a text, which may end up in a terminal.
func plain(w http.ResponseWriter, status int, body string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.WriteHeader(status)
	lines := strings.Split(body, "\n")
	for i := range lines {
		lines[i] = humanize.ReplaceUnprintableWithSpaces(lines[i])
	}
	_, _ = io.WriteString(w, strings.Join(lines, "\n"))
}

// healthz answers 200 while every event loop gives signs of life. It asks no loop and no server: PostgreSQL being away
// is no reason to restart the pooler.
func (s *Server) healthz(w http.ResponseWriter, _ *http.Request) {
	if reason := admin.DescribeStuckLoops(s.ops, time.Now()); reason != "" {
		plain(w, http.StatusServiceUnavailable, reason+"\n")
		return
	}
	plain(w, http.StatusOK, "ok\n")
}

// readyz answers 200 while clients are taken and no shutdown sends them away, also while a shard has no primary:
// standbys serve and writes wait. The exception is a primary that another member has: see package readiness.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	if s.ops.Draining() && !s.ops.ServesWhileDraining() {
		plain(w, http.StatusServiceUnavailable, "draining\n")
		return
	}
	if s.ops.Readiness().IsIsolated {
		plain(w, http.StatusServiceUnavailable, "cut off from its fleet\n")
		return
	}
	if s.ops.Readiness().Unready {
		// This route needs no password, so it names neither the shard nor the member.
		plain(w, http.StatusServiceUnavailable, "lost a primary that another member still uses\n")
		return
	}
	s.healthz(w, r)
}
