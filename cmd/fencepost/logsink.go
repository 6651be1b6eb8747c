package main

import (
	"bytes"
	"io"
	"log/syslog"
	"os"
	"strings"

	"github.com/rs/zerolog"

	"fencepost/internal/config"
	"fencepost/internal/safetext"
)

// sink takes whole lines of JSON from the log's queue, on its goroutine, and writes them in log_format to each destination.
type sink struct {
	to     []io.Writer
	format func(line []byte) []byte
	syslog func(line, formatted []byte) // nil: off
	all    []byte                       // of the present Write
}

func newSink(f *config.Fencepost, out *logFile, o options) *sink {
	s := &sink{format: func(line []byte) []byte { return worded(line, false) }}
	if out.path != "" || !o.quiet {
		s.to = append(s.to, out)
	}
	if out.path != "" && o.ini && !o.quiet && !o.daemon && !strings.HasPrefix(out.path, "/dev/std") { // PgBouncer writes to both
		s.to = append(s.to, os.Stderr)
	}
	switch {
	case f.LogFormat == config.LogPgBouncer:
		s.format = (&bouncerLog{pid: os.Getpid(), repeats: map[string]int{}}).format
	case f.LogFormat == config.LogConsole, f.LogFormat == config.LogAuto && out.terminal() && !f.Syslog:
		var text bytes.Buffer
		w := zerolog.ConsoleWriter{Out: &text, TimeFormat: "15:04:05.000", NoColor: !out.terminal() || f.Syslog || os.Getenv("NO_COLOR") != ""}
		s.format = func(line []byte) []byte {
			text.Reset()
			if _, err := w.Write(worded(line, true)); err != nil {
				return line
			}
			return text.Bytes()
		}
	}
	if f.Syslog {
		s.syslog = toSyslog(func() (*syslog.Writer, error) { return syslog.New(facility(f.SyslogFacility), f.SyslogIdent) })
	}
	return s
}

// Write always reports success: a full disk must not keep lines from the other destinations.
func (s *sink) Write(lines []byte) (int, error) {
	s.all = s.all[:0]
	for line := range bytes.Lines(lines) {
		text := s.format(safetext.Bytes(line)) // JSON escapes only the C0 controls.
		if s.all = append(s.all, text...); s.syslog != nil && len(text) > 0 {
			s.syslog(line, text)
		}
	}
	for _, w := range s.to {
		_, _ = w.Write(s.all)
	}
	return len(lines), nil
}

func facility(name config.Facility) syslog.Priority {
	if n, ok := strings.CutPrefix(string(name), "local"); ok {
		return syslog.LOG_LOCAL0 + syslog.Priority(n[0]-'0')*(syslog.LOG_LOCAL1-syslog.LOG_LOCAL0)
	}
	return map[config.Facility]syslog.Priority{"auth": syslog.LOG_AUTH, "authpriv": syslog.LOG_AUTHPRIV, "daemon": syslog.LOG_DAEMON, "user": syslog.LOG_USER}[name]
}

// toSyslog sends each line with the severity of its level. Lines are lost while no daemon listens, as with syslog(3).
func toSyslog(dial func() (*syslog.Writer, error)) func(line, formatted []byte) {
	var w *syslog.Writer
	return func(line, formatted []byte) {
		if w == nil {
			if w, _ = dial(); w == nil {
				return
			}
		}
		send := w.Info
		for level, f := range map[string]func(string) error{"error": w.Err, "warn": w.Warning, "debug": w.Debug} {
			if bytes.HasPrefix(line, []byte(`{"level":"`+level)) {
				send = f
			}
		}
		_ = send(string(formatted))
	}
}
