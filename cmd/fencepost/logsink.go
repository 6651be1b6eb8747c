package main

import (
	"bytes"
	"io"
	"log/syslog"
	"os"
	"strings"

	"github.com/rs/zerolog"

	"fencepost/internal/config"
	"fencepost/internal/logfaults"
	"fencepost/internal/safetext"
)

// sink takes whole lines of JSON from a queue of the log, on its goroutine, and writes them in log_format to one destination.
type sink struct {
	format func(line []byte) []byte
	to     io.Writer                    // nil for syslog
	syslog func(line, formatted []byte) // nil for a file
	all    []byte                       // of the present Write
	faults *logfaults.Collector
}

// newSinks returns a sink for each destination. Each needs a queue of its own, so that one that stalls does not hold up the others.
func newSinks(f *config.Fencepost, out *logFile, o options) (all []*sink) {
	if out.path != "" || !o.quiet {
		all = append(all, &sink{format: newFormat(f, out), to: out})
	}
	if out.path != "" && o.ini && !o.quiet && !o.daemon && !strings.HasPrefix(out.path, "/dev/std") { // PgBouncer writes to both
		all = append(all, &sink{format: newFormat(f, out), to: os.Stderr})
	}
	if f.Syslog {
		dial := func() (*syslog.Writer, error) { return syslog.New(facility(f.SyslogFacility), f.SyslogIdent) }
		all = append(all, &sink{format: newFormat(f, out), syslog: toSyslog(dial)})
	}
	return all
}

// newFormat returns a function that puts a line into log_format. It has state, and serves one goroutine.
func newFormat(f *config.Fencepost, out *logFile) func(line []byte) []byte {
	switch {
	case f.LogFormat == config.LogPgBouncer:
		return (&bouncerLog{pid: os.Getpid(), repeats: map[string]int{}}).format
	case f.LogFormat == config.LogConsole, f.LogFormat == config.LogAuto && out.terminal() && !f.Syslog:
		var text bytes.Buffer
		w := zerolog.ConsoleWriter{Out: &text, TimeFormat: "15:04:05.000", NoColor: !out.terminal() || f.Syslog || os.Getenv("NO_COLOR") != ""}
		return func(line []byte) []byte {
			text.Reset()
			if _, err := w.Write(worded(line, true)); err != nil {
				return line
			}
			return text.Bytes()
		}
	}
	return func(line []byte) []byte { return worded(line, false) }
}

// maxKeptLogBytes bounds the buffer that a sink keeps after a burst of lines.
const maxKeptLogBytes = 256 << 10

// Write always reports success. A failure goes to the status page.
func (s *sink) Write(lines []byte) (int, error) {
	s.all = s.all[:0]
	for line := range bytes.Lines(lines) {
		text := s.format(safetext.SanitizeBytes(line)) // JSON escapes only the C0 controls.
		if s.to != nil {
			s.all = append(s.all, text...)
		}
		if s.syslog != nil && len(text) > 0 {
			s.syslog(line, text)
		}
	}
	if s.to != nil {
		if _, err := s.to.Write(s.all); err != nil {
			s.faults.Add("the log cannot be written", err.Error())
		}
	}
	if cap(s.all) > maxKeptLogBytes {
		s.all = nil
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
