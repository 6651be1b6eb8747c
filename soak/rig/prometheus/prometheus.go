// Package prometheus runs alert rules in a real Prometheus.
package prometheus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/debian"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

const settingsFormat = `{global: {scrape_interval: 2s, evaluation_interval: 1s}, rule_files: [%q],
 scrape_configs: [{job_name: fencepost, file_sd_configs: [{files: [%q]}]}]}`

// startLimit is reached only by a hang.
const startLimit = 45 * time.Second

// Fetch copies the program into dir, and returns its command line. The first call downloads it.
func Fetch(ctx context.Context, dir string) ([]string, error) {
	return debian.From(ctx, dir, debian.Prometheus, "bookworm")
}

// Config says how to start a Server.
type Config struct {
	Argv  []string // from Fetch
	Dir   string   // an existing folder for its settings and data
	Log   string   // the file for its output
	Addr  string   // host:port at which it listens
	Rules string   // the file with the alert rules
}

// Server is a running Prometheus, which scrapes its targets every two seconds.
type Server struct {
	process     *program.Process
	addr        string
	targetsFile string
}

// Start returns when the server is ready. It has no targets yet. The caller must Kill it.
func Start(ctx context.Context, c Config) (_ *Server, err error) {
	defer try.Catch(&err)
	s := &Server{addr: c.Addr, targetsFile: filepath.Join(c.Dir, "targets", "members.json")}
	try.To(os.Mkdir(filepath.Dir(s.targetsFile), 0o700))
	settings := filepath.Join(c.Dir, "prometheus.yml")
	rules := try.Get(filepath.Abs(c.Rules))
	try.To(os.WriteFile(settings, fmt.Appendf(nil, settingsFormat, rules, s.targetsFile), 0o600))
	flags := []string{"--config.file", settings, "--storage.tsdb.path", filepath.Join(c.Dir, "series"), "--web.listen-address", c.Addr}
	s.process = try.Get(program.Start(program.Command{Name: "prometheus", Argv: slices.Concat(c.Argv, flags), Log: c.Log, Session: true}))
	if err := s.process.Await(ctx, startLimit, s.checkReady); err != nil {
		return nil, errors.Join(err, s.Kill())
	}
	return s, nil
}

func (s *Server) checkReady(context.Context) error {
	if !strings.Contains(program.ReadLog(s.process.Log()), "Server is ready") {
		return errors.New("it has not logged that it is ready")
	}
	return nil
}

// Kill ends the server, and waits for that.
func (s *Server) Kill() error { return s.process.Kill() }

// SetTargets does what service discovery does after members have come or gone. The server notices within a few seconds.
func (s *Server) SetTargets(addrs []string) (err error) {
	defer try.Catch(&err)
	next := s.targetsFile + ".next"
	try.To(os.WriteFile(next, try.Get(json.Marshal([]map[string]any{{"targets": addrs}})), 0o600))
	return os.Rename(next, s.targetsFile)
}

// Series returns the labels of each result of a query.
func (s *Server) Series(ctx context.Context, query string) (labels []map[string]string, err error) {
	defer try.Catch(&err)
	var answer struct {
		Data struct {
			Result []struct{ Metric map[string]string }
		}
	}
	api := product.Fencepost{HTTP: s.addr}
	text := try.Get(api.Get(ctx, "/api/v1/query?query="+url.QueryEscape(query)))
	try.To(json.Unmarshal([]byte(text), &answer))
	for _, r := range answer.Data.Result {
		labels = append(labels, r.Metric)
	}
	return labels, nil
}
