// Package product runs Fencepost as those who use it do, for soak runs, benchmarks, end-to-end tests and the demo: a process
// with a settings file, asked by its console, /metrics and its log.
//
//	f, err := product.Start(ctx, product.Config{Program: path, Dir: dir, Settings: settings})
//	defer f.Kill() // whatever happens
//	rows, err := f.Console(ctx, "SHOW SHARDS")
//	m, err := f.Metrics(ctx)
//	…
//	err = f.End()
package product

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/program"
)

// Config says what to start.
type Config struct {
	Name     string   // for errors; "": fencepost
	Program  string   // the file
	Args     []string // before the settings file; nil: serve -c
	Settings Settings // the addresses it leaves out are free ones of the loopback interface
	Dir      string   // an existing folder for the settings file and the log
	Env      []string // nil: ours, without libpq's variables and GOGC

	// Text takes the place of Settings for a settings file that people read. It is written as it is, so it must name listen_port
	// and admin_http.
	Text string
	// File is an existing settings file to run. Settings then only says at which addresses the process will listen.
	File string
	// SharesDir names the files NAME.toml and NAME.log instead of fencepost.toml and log, so that Dir can hold several members.
	SharesDir bool

	MayFallBack bool // else a start fails if event_loop is "io_uring" or "aio" and the process uses epoll
	Session     bool // see program.Command

	Run     func(argv ...string) []string // how it is run; nil: as it is
	Started func(*program.Process)        // told of each run at its very beginning; nil: nobody is
	Line    func(string)                  // takes each line of the log, which then is in no file; nil: none
}

// Fencepost is a Fencepost with its settings. It can be started again after its end. All methods may be called from any
// goroutine.
type Fencepost struct {
	Name string
	Addr string // host:port for clients
	HTTP string // admin_http, "" for none
	File string // its settings

	// Login is the user and password for Get, or nil. Lay sets it to the first of admin_users, if the settings have that user's password.
	Login *url.Userinfo
	// LoginNeedsTLS makes Get use HTTPS wherever it logs in. Lay sets it if clients need TLS.
	LoginNeedsTLS bool

	config Config
	proc   atomic.Pointer[program.Process] // the present run, nil before the first

	tolerated figures.List[[]string]
}

// How long a start may take, and an end until a second signal overtakes a drain.
const (
	startLimit = 30 * time.Second
	drainLimit = 8 * time.Second
)

const stateVariable = "STATE_DIRECTORY="

// StateIn is the environment variable that makes a process keep its default state files in dir, and look for them nowhere else.
func StateIn(dir string) string {
	if absolute, err := filepath.Abs(dir); err == nil { // The process ignores a relative path.
		dir = absolute
	}
	return stateVariable + dir
}

// Lay writes the settings. Unless Config.Env has STATE_DIRECTORY, the process gets a folder of its own in Config.Dir for its state files.
func Lay(c Config) (*Fencepost, error) {
	c.Name = cmp.Or(c.Name, "fencepost")
	if c.Args == nil {
		c.Args = []string{"serve", "-c"}
	}
	if c.Run == nil {
		c.Run = func(argv ...string) []string { return argv }
	}
	if c.Env == nil {
		c.Env = program.Environ("PG", "GOGC")
	}
	if !slices.ContainsFunc(c.Env, func(kv string) bool { return strings.HasPrefix(kv, stateVariable) }) {
		c.Env = append(slices.Clone(c.Env), StateIn(filepath.Join(c.Dir, c.Name+"-state")))
	}
	if c.Text != "" {
		c.Settings = Settings{}
		if err := c.Settings.Add(c.Text); err != nil {
			return nil, err
		}
	}
	addr, http, err := c.Settings.place()
	if err != nil {
		return nil, err
	}
	f := &Fencepost{Name: c.Name, Addr: addr, HTTP: http, File: filepath.Join(c.Dir, "fencepost.toml"), config: c}
	if console := f.OpenConsole(); console.Password != "" {
		f.Login = url.UserPassword(console.User, console.Password)
	}
	f.LoginNeedsTLS = c.Settings["fencepost"]["client_tls_sslmode"] == "require"
	if c.File != "" {
		f.File = c.File
		return f, nil
	}
	if c.SharesDir {
		f.File = filepath.Join(c.Dir, c.Name+".toml")
	}
	return f, f.Rewrite(cmp.Or(c.Text, c.Settings.Text()))
}

// Start lays a Fencepost and starts it.
func Start(ctx context.Context, c Config) (*Fencepost, error) {
	f, err := Lay(c)
	if err != nil {
		return nil, err
	}
	return f, f.Start(ctx)
}

// Rewrite puts another text into the settings file. It has no effect before a reload.
// It does so in one step, because a reload that is still under way must not read an empty file.
func (f *Fencepost) Rewrite(text string) error {
	next := f.File + ".next"
	if err := os.WriteFile(next, []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(next, f.File)
}

// Start starts the process and returns when it accepts clients; if it does not, it is ended.
func (f *Fencepost) Start(ctx context.Context) error {
	if f.Running() {
		return fmt.Errorf("%s is running", f.Name)
	}
	argv := f.config.Run(slices.Concat([]string{f.config.Program}, f.config.Args, []string{f.File})...)
	p, err := program.Start(program.Command{Name: f.Name, Argv: argv, Env: f.config.Env, Log: f.LogFile(), Line: f.config.Line, Session: f.config.Session})
	if err != nil {
		return err
	}
	f.proc.Store(p)
	if f.config.Started != nil {
		f.config.Started(p)
	}
	for _, addr := range []string{f.Addr, f.HTTP} { // the HTTP port opens a moment after that for clients
		if addr == "" {
			continue
		}
		if err := p.Listening(ctx, startLimit, addr); err != nil {
			return errors.Join(err, p.Kill())
		}
	}
	if err := f.awaitLoopKind(ctx, p); err != nil {
		return errors.Join(err, p.Kill())
	}
	return nil
}

// Process is the present run, or the last one; nil before the first.
func (f *Fencepost) Process() *program.Process { return f.proc.Load() }

// Running reports whether the process is there.
func (f *Fencepost) Running() bool {
	p := f.Process()
	return p != nil && p.Running()
}

// Kill ends the process without a word, if it runs.
func (f *Fencepost) Kill() error {
	if f == nil || f.Process() == nil {
		return nil
	}
	return f.Process().Kill()
}

// Signal sends a signal to the process.
func (f *Fencepost) Signal(s syscall.Signal) error { return f.Process().Signal(s) }

// Stop ends the process, if it runs, as an operator would: by SIGTERM, and by a second one that overtakes a drain. One that
// does not end prints its goroutines. The error says how it ended, if not with exit code 0.
func (f *Fencepost) Stop() error {
	if f.Process() == nil {
		return nil
	}
	p := f.Process()
	for range 2 {
		if err := p.Signal(syscall.SIGTERM); err != nil {
			return err
		}
		select {
		case <-p.Done():
			return p.Stop(syscall.SIGTERM, 0)
		case <-time.After(drainLimit):
		}
	}
	return errors.Join(fmt.Errorf("%s does not end", f.Name), p.Stop(syscall.SIGABRT, drainLimit))
}

// End is Stop and Errors.
func (f *Fencepost) End() error {
	err := f.Stop()
	if err != nil {
		err = f.Process().Failed(err)
	}
	return errors.Join(err, f.Errors())
}

// LogFile is what all its runs have printed.
func (f *Fencepost) LogFile() string {
	if f.config.SharesDir {
		return filepath.Join(f.config.Dir, f.Name+".log")
	}
	return filepath.Join(f.config.Dir, "log")
}

// Log is what all its runs have printed.
func (f *Fencepost) Log() string { return program.ReadLog(f.LogFile()) }

// LogEnd is the end of the log, for the report of a failure.
func (f *Fencepost) LogEnd() string {
	return fmt.Sprintf("end of the log of %s:\n%s\n", f.Name, program.Tail(f.Log(), 40))
}

// Tolerate says that error lines with one of these texts in the log are what the run brings about.
func (f *Fencepost) Tolerate(text ...string) { f.tolerated.Add(text) }

// Errors are the lines of the log at level error and above, and those that are no line of a log, but for the tolerated ones.
func (f *Fencepost) Errors() error {
	return Errors(f.Name, f.Log(), slices.Concat(f.tolerated.All()...)...)
}

// Errors are those of a log.
func Errors(name, log string, tolerated ...string) error {
	var bad []error
	read := 0
	for line := range strings.Lines(log) {
		read += len(line)
		if strings.HasPrefix(line, "{") && !strings.Contains(line, `"level":"error"`) && !strings.Contains(line, `"level":"fatal"`) || starved(line, log[read:]) {
			continue
		}
		if !slices.ContainsFunc(tolerated, func(t string) bool { return strings.Contains(line, t) }) {
			bad = append(bad, fmt.Errorf("log of %s: %.2000s", name, strings.TrimSpace(line)))
		}
	}
	return errors.Join(bad...)
}

// starved reports whether a line says that an event loop stands still, and a later one that it went on before ten seconds were over: on
// a busy machine it had no processor.
func starved(line, later string) bool {
	at := func(line string) (l struct{ Time time.Time }) {
		json.Unmarshal([]byte(line), &l) //nolint:errcheck // zero is long ago
		return l
	}
	for next := range strings.Lines(later) {
		if strings.Contains(next, "the event loop goes on") {
			return strings.Contains(line, "an event loop stands still") && at(next).Time.Sub(at(line).Time) < 10*time.Second
		}
	}
	return false
}

// Line is one line of a log.
type Line struct {
	At   time.Time `json:"time"`
	Text string    `json:"-"` // the whole line
}

// Lines are those of the log since a time that contain all of the parts.
func (f *Fencepost) Lines(since time.Time, parts ...string) []Line {
	var found []Line
	for text := range strings.Lines(f.Log()) {
		l := Line{Text: strings.TrimSpace(text)}
		if containsAll(text, parts) && json.Unmarshal([]byte(text), &l) == nil && !l.At.Before(since) {
			found = append(found, l)
		}
	}
	return found
}
