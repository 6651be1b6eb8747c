package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"fencepost/actors/admin"
	"fencepost/internal/config"
	"fencepost/internal/config/pgbouncer"
	"fencepost/internal/guard"
	"fencepost/internal/logfaults"
	"fencepost/supervisor"
	"fencepost/supervisor/connectcheck"
)

// options are how the program was started.
type options struct {
	path    string  // of the settings file, or a URL
	answers answers // the flags that go with a URL
	ini     bool    // path is a pgbouncer.ini, whatever its name
	daemon  bool
	reboot  bool
	quiet   bool
	verbose int
	linger  time.Duration
	user    string // "": as the settings say
}

// startsBackground reports whether this process only starts the one that serves.
func (o options) startsBackground() bool { return o.daemon && os.Getenv(envInBackground) == "" }

func (o options) isURL() bool { return !o.ini && isURL(o.path) }

func (o options) isINI() bool {
	return o.ini || strings.HasSuffix(o.path, ".ini") || pgbouncer.DetectFormat(o.path) == pgbouncer.INI
}

// loadForConsole is load for the commands that only need to reach the running process, which they must after a refused reload too.
// It can return usable settings together with the error.
func (o options) loadForConsole() (*config.Config, error) {
	cfg, err := o.load()
	if err == nil {
		return cfg, nil
	}
	loadRest := config.LoadForConsole
	if o.isINI() {
		loadRest = pgbouncer.LoadForConsole
	}
	if rest, ok := loadRest(o.path); ok {
		return rest, err
	}
	return nil, err
}

// load reads the settings file in either format, or makes the settings of a URL.
func (o options) load() (*config.Config, error) {
	if o.isURL() {
		return o.loadConfigFromURL()
	}
	if o.isINI() {
		return pgbouncer.Load(o.path)
	}
	cfg, err := config.Load(o.path)
	if errors.Is(err, os.ErrNotExist) {
		err = fmt.Errorf("%w; name your settings file with -c, or write a first one with fencepost init", err)
	}
	return cfg, addMissingVariableHint(err)
}

var errRebootOfMember = errors.New("-R cannot replace a member of a fleet, because the running process keeps its fleet address. " +
	`Stop that member and start it again while the others serve: see "Restarting one member after another" in docs/fleet.md`)

func serve(c *cobra.Command, o options) error {
	surviveBrokenPipes()
	c.Root().SetErr(timeoutWriter{c.ErrOrStderr()}) // The error that ends the process is printed there.
	if o.isURL() {
		o.answers.adminPassword = rand.Text()
	}
	cfg, err := loadConfigAndSwitchUser(o)
	if err != nil {
		return err
	}
	if o.isURL() {
		redactURLInArgs(o.path)
	}
	f := &cfg.Fencepost
	if o.startsBackground() {
		if f.Logfile == "" && !f.Syslog {
			return errors.New("a process in the background needs a logfile in its settings")
		}
		return startInBackground(commandLine, []string{envInBackground + "=1"}, func(int) {})
	}
	file, err := openLog(f.Logfile)
	if err != nil {
		return err
	}
	faults := &logfaults.Collector{}
	log, flush := newLogger(f, file, faults, o)
	defer runWithLogTimeout(flush)
	inherited, err := inherit(f, o.reboot, log)
	if err != nil && o.reboot && cfg.Fleet != nil {
		return errors.Join(err, errRebootOfMember)
	}
	if err != nil {
		return err
	}
	if inherited.HasPredecessor() {
		if err := connectcheck.RefusedCertificates(c.Context(), cfg); err != nil {
			return fmt.Errorf("the running process keeps serving, because this one would not connect to these servers:\n%w", err)
		}
	}
	before, _ := os.ReadFile(f.Pidfile) // there may be none
	if err := writePidfile(f.Pidfile); err != nil {
		return err
	}
	defer removePidfile(f.Pidfile)
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	keepSaltsStable(cfg, log)
	s, err := supervisor.StartWith(cfg, version, log, supervisor.Parts{Faults: faults, Inherited: inherited, Linger: o.linger, Superseded: leaveSystemd})
	if err != nil {
		if o.reboot && errors.Is(err, supervisor.ErrFleetBind) {
			err = errors.Join(err, errRebootOfMember)
		}
		if o.isURL() {
			err = addPortConflictHint(err, f.ListenPort)
		}
		if len(before) > 0 { // the process that has the port keeps its file
			err = errors.Join(err, os.WriteFile(f.Pidfile, before, 0o644))
		}
		return err
	}
	if o.daemon {
		if err := detachFromTerminal(); err != nil {
			log.Warn().Err(err).Msg("the terminal is still in use")
		}
	}
	if o.isURL() {
		removePasswordFile := announceStatusPageLogin(log, cfg, o.answers.adminPassword)
		defer removePasswordFile()
	}
	logStart(log, cfg, s, inherited)
	notifySystemd(log, daemon.SdNotifyReady)
	reopen := func() {
		if err := file.reopen(); err != nil {
			log.Error().Err(err).Msg("the log goes on in the old file")
		}
	}
	guard.GoRestartOnPanic(nil, func() { watchdog(s, log) })
	guard.GoRestartOnPanic(nil, func() { obey(s, signals, reopen, log) })
	return s.Wait()
}

// logStart writes the line that says what runs, and where.
func logStart(log zerolog.Logger, cfg *config.Config, s *supervisor.Fencepost, in supervisor.Inherited) {
	listeners := s.ListenAddresses()
	if path := cfg.Fencepost.UnixSocket(); path != "" {
		listeners = append(listeners, path)
	}
	if in.Activated {
		listeners = []string{"the sockets of systemd"}
	}
	line := log.Info().Str("version", version).Str("file", cfg.Path).Strs("listeners", listeners).Str("admin_http", cfg.Fencepost.AdminHTTP)
	if shard := cfg.Shards["main"]; cfg.Path == urlPlaceholderPath && shard != nil { // No file shows these two.
		line.Strs("hosts", shard.Addrs()).Str("state_file", s.StateFile(shard))
	}
	if f := cfg.Fleet; f != nil {
		machine, _ := os.Hostname() // the start has failed if it is needed and missing
		line.Str("fleet", f.Name).Str("member", cmp.Or(f.Member, machine)).Int("fleet_size", f.Size).Strs("join", f.Join)
	}
	line.Msg("process up")
}

// obey carries out signals until the process ends.
func obey(s *supervisor.Fencepost, signals <-chan os.Signal, reopen func(), log zerolog.Logger) {
	ending := false
	for sig := range signals {
		if (sig == syscall.SIGUSR1 || sig == syscall.SIGUSR2) && admin.RefusesResume(s) {
			log.Info().Msg("got " + unix.SignalName(sig.(syscall.Signal)) + " while shutting down, ignoring")
			continue
		}
		switch sig {
		case syscall.SIGUSR1:
			s.Order("PAUSE")
			continue
		case syscall.SIGUSR2:
			s.Order("RESUME")
			continue
		case syscall.SIGHUP:
			notifySystemd(log, daemon.SdNotifyReloading+"\n"+daemon.SdNotifyMonotonicUsec())
			runWithLogTimeout(reopen)
			if s.Reload() == nil { // A failure is logged.
				s.ReloadPeerProcesses()
			}
			notifySystemd(log, daemon.SdNotifyReady)
			continue
		}
		notifySystemd(log, stoppingState(&s.Config().Fencepost))
		switch {
		case ending || sig == syscall.SIGQUIT:
			s.Shutdown(admin.ShutdownImmediate)
		case sig == syscall.SIGTERM && s.Config().Fencepost.Sigterm == config.SigtermWaitForClients:
			ending = true
			s.Shutdown(admin.ShutdownWaitForClients)
		default:
			ending = true
			s.Shutdown(admin.ShutdownWaitForServers)
		}
	}
}

// newLogger writes to out: colours only to a terminal, durations with their unit.
func newLogger(f *config.Fencepost, out *logFile, faults *logfaults.Collector, o options) (zerolog.Logger, func()) {
	newQueue := supervisor.NewLogQueue
	if f.LogWait {
		newQueue = supervisor.NewPromptLogQueue
	}
	var queues logQueues
	for _, sink := range newSinks(f, out, o) {
		sink.faults = faults
		queues = append(queues, newQueue(sink))
	}
	supervisor.SetLogLevel(f.LogLevel)
	if o.verbose > 0 {
		zerolog.SetGlobalLevel(zerolog.DebugLevel)
	}
	zerolog.DurationFieldFormat = zerolog.DurationFormatString
	zerolog.TimeFieldFormat = logTimeLayout
	return zerolog.New(io.MultiWriter(faults, queues)).Hook(zerolog.HookFunc(stamp)), queues.close
}

func stamp(line *zerolog.Event, _ zerolog.Level, _ string) {
	line.Bytes(zerolog.TimestampFieldName, appendLogTime(make([]byte, 0, 32), time.Now()))
}

const logTimeLayout = "2006-01-02T15:04:05.000Z07:00"

// appendLogTime writes logTimeLayout by way of RFC 3339, for which package time has a short path. The long one took 1.5 % of a login.
func appendLogTime(dst []byte, t time.Time) []byte {
	ms := t.Nanosecond() / int(time.Millisecond)
	return slices.Insert(t.AppendFormat(dst, time.RFC3339), len(dst)+len(time.DateTime), '.', '0'+byte(ms/100), '0'+byte(ms/10%10), '0'+byte(ms%10))
}

func writePidfile(path string) error {
	if path == "" {
		return nil
	}
	if err := os.WriteFile(path, []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644); err != nil {
		return fmt.Errorf("pidfile: %w", err)
	}
	return nil
}

// removePidfile leaves the file alone if a process that takes over has written its own id there.
func removePidfile(path string) {
	if path == "" {
		return
	}
	if b, err := os.ReadFile(path); err == nil && strings.TrimSpace(string(b)) == strconv.Itoa(os.Getpid()) {
		os.Remove(path)
	}
}
