//go:build managers

package managers

import (
	"os"
	"os/exec"
	"strconv"
	"strings"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
)

// The clients' user is also the monitors', as init has it. It has no privileges except on the clients' table.
const (
	appLogin = "app:secret"
	schema   = `DO $$ BEGIN IF to_regrole('app') IS NULL THEN CREATE ROLE app LOGIN PASSWORD 'secret'; END IF; END $$;
		CREATE TABLE IF NOT EXISTS t (n int); GRANT INSERT ON t TO app`
)

// freePair returns a free port whose successor is free too, because init puts HTTP there.
func freePair() string {
	for last := 0; ; {
		next := get(strconv.Atoi(port(free())))
		if next == last+1 {
			return strconv.Itoa(last)
		}
		last = next
	}
}

// initFile runs fencepost init in a folder, and returns the file that it has written.
func (r *rig) initFile(dir string) string {
	hosts := r.hosts
	if len(hosts) == 0 { // init needs one, and the source then takes its place
		hosts = []string{free()}
	}
	file := dir + "/fencepost.toml"
	said, err := exec.Command(r.program, "init", file, "--hosts", strings.Join(hosts, ","), "--port", freePair(),
		"--user", "app", "--password", "secret", "--admin", "admin", "--admin-password", "secret").CombinedOutput()
	if err != nil {
		r.Fatalf("init: %v\n%s", err, said)
	}
	return string(get(os.ReadFile(file)))
}

// configure describes an arm with exactly the file that init writes. Sources, if there are any, take the place of its hosts.
func (r *rig) configure(name string, sources []product.Section) product.Config {
	c := product.Config{Name: name, Program: r.program, Dir: get(program.Folder(r.dir, name, nil)), Run: r.within}
	text := r.initFile(c.Dir)
	if len(sources) == 0 && r.more == "" {
		c.Text = text
		return c
	}
	c.Settings = product.Settings{}
	must(c.Settings.Add(text))
	if len(sources) > 0 {
		shard := c.Settings["shards"]["main"].(product.Section)
		delete(shard, "hosts")
		shard["sources"] = sources
	}
	must(c.Settings.Add(r.more))
	return c
}
