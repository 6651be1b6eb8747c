package fleets

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/product"
	. "fencepost/test/e2e"
)

const (
	offeredFile = "testdata/released/offered.txt"
	exampleFile = "testdata/released/example.toml"
)

// withdrawn is what the last release offered and this version does not. CHANGELOG.md has the upgrade step for each line.
var withdrawn = offer{
	"metric fencepost_pool_cancels gauge":   true,
	"label fencepost_pool_cancels database": true,
	"label fencepost_pool_cancels user":     true,

	`default fencepost.client_tls_sslmode "disable"`: true,
	`default fencepost.failover_max_reconnect "10s"`: true,
	`default fencepost.tcp_keepcnt 0`:                true,
	`default fencepost.tcp_keepidle "0s"`:            true,
	`default fencepost.tcp_keepintvl "0s"`:           true,
	`default fleet.isolated "serve"`:                 true,
	`default shards.state_file ""`:                   true,
	`default shards.on_promotion "follow"`:           true,
}

// offer is what users and their scripts can rely on in one version, a line for each thing.
type offer map[string]bool

func (o offer) add(format string, args ...any) { o[fmt.Sprintf(format, args...)] = true }

// All that the last release offered is still there. With FENCEPOST_E2E_RECORD=1 the test first records that release's offer.
func TestReleasedOffer(t *testing.T) {
	t.Parallel()
	if os.Getenv("FENCEPOST_E2E_RECORD") != "" {
		path, source := ReleasedProgram(t)
		text := strings.Join(slices.Sorted(maps.Keys(offered(t, path, source, false))), "\n") + "\n"
		Must(t, os.WriteFile(offeredFile, []byte(text), 0o644))
		Must(t, os.WriteFile(exampleFile, regexp.MustCompile(`(?m)^(#( .*)?)?\n`).ReplaceAll([]byte(printed(t, path, "example")), nil), 0o644))
	}
	path, err := Program()
	Must(t, err)
	today, recorded := offered(t, path, "../..", true), linesOf(t, offeredFile)
	if len(recorded) < 1000 {
		t.Fatalf("%s has only %d lines", offeredFile, len(recorded))
	}
	for _, line := range recorded {
		if !today[line] && !withdrawn[line] {
			t.Errorf("the last release offered this, and it is gone or changed: %s", line)
		}
	}
	printed(t, path, "check", exampleFile)
}

func linesOf(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	Must(t, err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func printed(t *testing.T, path string, args ...string) string {
	t.Helper()
	out, err := exec.Command(path, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("fencepost %s: %v\n%s", args, err, out)
	}
	return string(out)
}

// offered asks a program for its command line, settings and console. What shows only in rare states comes from its source.
func offered(t *testing.T, path, source string, anyText bool) offer {
	o := offer{}
	o.commands(t, path)
	o.settings(printed(t, path, "example"))
	o.running(t, path)
	o.source(t, source, anyText)
	for _, line := range linesOf(t, source+"/docs/metrics.md") { // generated, and tested against the process
		if m := regexp.MustCompile("^\\| `(fencepost_\\w+)` \\| (\\w+) \\|([^|]*)").FindStringSubmatch(line); m != nil {
			o.add("metric %s %s", m[1], m[2])
			for _, label := range strings.Fields(strings.ReplaceAll(m[3], ",", " ")) {
				o.add("label %s %s", m[1], label)
			}
		}
	}
	return o
}

func (o offer) commands(t *testing.T, path string) {
	_, listed, _ := strings.Cut(printed(t, path, "--help"), "Available Commands:\n")
	listed, _, _ = strings.Cut(listed, "\n\n")
	names := []string{"", "reload"} // the program itself, and the unit's hidden command
	for line := range strings.Lines(listed) {
		names = append(names, strings.Fields(line)[0])
	}
	flag := regexp.MustCompile(`(?m)^ +(?:(-\w), )?(--[a-z-]+)(?:\[=true\|false\])?(?: (\w+))?  .*?( \(default .*\))?$`)
	for _, name := range names {
		command := strings.TrimSpace("fencepost " + name)
		_, usage, _ := strings.Cut(printed(t, path, append(strings.Fields(name), "--help")...), "\nUsage:\n")
		if !strings.HasPrefix(strings.TrimSpace(usage), command) {
			continue
		}
		o.add("command %s", command)
		for _, m := range flag.FindAllStringSubmatch(usage, -1) {
			o.add("flag %s %s%s", command, strings.TrimSpace(m[2]+" "+m[3]), m[4])
			if m[1] != "" {
				o.add("flag %s %s is %s", command, m[1], m[2])
			}
		}
	}
}

func (o offer) settings(example string) {
	heading, key, value := regexp.MustCompile(`^#?\[(\w+)`), regexp.MustCompile(`^#?(\w+) = `), regexp.MustCompile(`Default ("[^"]*"|\[[^\]]*\]|\S+)\. `)
	var section, comment string
	for line := range strings.Lines(example) {
		if m := heading.FindStringSubmatch(line); m != nil {
			section = m[1]
		} else if m := key.FindStringSubmatch(line); m != nil {
			o.add("setting %s.%s", section, m[1])
			if v := value.FindStringSubmatch(comment); v != nil {
				o.add("default %s.%s %s", section, m[1], v[1])
			}
		}
		if text, ok := strings.CutPrefix(line, "# "); ok {
			comment += strings.TrimSpace(text) + " "
		} else {
			comment = ""
		}
	}
}

// running starts the program, before a server that is not there.
func (o offer) running(t *testing.T, path string) {
	ctx := t.Context()
	f, err := product.Start(ctx, product.Config{Program: path, Dir: t.TempDir(), Settings: product.Settings{
		"fencepost": {"auth_type": "trust", "admin_users": []string{"ops"}},
		"databases": {"app": product.Section{"hosts": product.AnyRole(FreeAddr(t))}}, "users": {"ops": product.Section{"password": "any"}}}})
	Must(t, err)
	defer f.Kill()
	cfg, err := pgconn.ParseConfig("postgres://ops@" + f.Addr + "/fencepost?sslmode=disable")
	Must(t, err)
	var help string
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { help += n.Detail }
	conn, err := pgconn.ConnectConfig(ctx, cfg)
	Must(t, err)
	defer conn.Close(ctx)
	Must(t, conn.Exec(ctx, "SHOW HELP").Close())
	for line := range strings.Lines(help) {
		words := regexp.MustCompile(`[A-Z_]{2,}`).FindAllString(line, -1)
		for _, word := range words {
			o.add("console %s", strings.Join(slices.Compact([]string{words[0], word}), " "))
			if words[0] != "SHOW" {
				continue
			}
			results := conn.Exec(ctx, "SHOW "+word)
			if results.NextResult() {
				for _, column := range results.ResultReader().FieldDescriptions() {
					o.add("column %s %s, type %d", word, column.Name, column.DataTypeOID)
				}
				results.ResultReader().Close()
			}
			results.Close() // not each word is a view
		}
	}
	metrics, err := f.Get(ctx, "/metrics")
	Must(t, err)
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (go_\w+ \w+)`).FindAllStringSubmatch(metrics, -1) {
		o.add("metric %s", m[1])
	}
}

// source finds routes, SQLSTATEs and the names of log events. With anyText an event's name counts wherever the product has it, so that
// the way to the log may change.
func (o offer) source(t *testing.T, root string, anyText bool) {
	route, code := regexp.MustCompile(`^(GET|POST) /`), regexp.MustCompile(`^[0-9A-Z]{5}$`)
	Must(t, filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, root+"/")
		if err != nil || !strings.HasSuffix(name, ".go") || regexp.MustCompile(`_test\.go$|^(test|soak|out)/`).MatchString(name) {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		ast.PreorderStack(file, nil, func(n ast.Node, around []ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING {
				return true
			}
			text, _ := strconv.Unquote(literal.Value)
			parent := around[len(around)-1]
			switch pair, _ := parent.(*ast.KeyValueExpr); {
			case route.MatchString(text):
				o.add("route %s", text)
			case strings.Contains(name, "pgerr/") && code.MatchString(text) && strings.ContainsAny(text, "0123456789"):
				o.add("sqlstate %s", text)
			case strings.HasSuffix(name, "/sentences.go"), strings.HasSuffix(name, "/memberlistlog.go"): // These name events, and log none.
				if !anyText && pair != nil && pair.Key == n && len(around) == 5 && strings.Contains(text, " ") {
					o.add("event %s", text)
				}
			case anyText:
				o.add("event %s", text)
				o.add("event shard: %s", text)
				o.add("event fleet: %s", text)
			case logs(parent), strings.Contains(name, "/statefile/") && strings.HasPrefix(text, "shard: "): // These are logged from a table.
				o.add("event %s", text)
			}
			return true
		})
		return err
	}))
}

// logs reports whether a node is the end of a log line above the level debug.
func logs(n ast.Node) bool {
	call, _ := n.(*ast.CallExpr)
	for first := true; call != nil; first = false {
		method, ok := call.Fun.(*ast.SelectorExpr)
		if !ok {
			return !first
		}
		if first && method.Sel.Name != "Msg" || method.Sel.Name == "Debug" {
			return false
		}
		if call, _ = method.X.(*ast.CallExpr); call == nil {
			return true
		}
	}
	return false
}
