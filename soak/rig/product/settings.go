package product

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"

	"github.com/BurntSushi/toml"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// Section is a section of a settings file, or what a key has in braces: keys with strings, numbers, bools or lists.
type Section = map[string]any

// Settings is a settings file: a Section for "fencepost" and "fleet", and for "shards", "databases", "users" and "peers" one
// with a Section for each name.
//
//	product.Settings{
//		"fencepost": {"pool_mode": "transaction"},
//		"shards":    {"main": product.Section{"hosts": product.AnyRole(server)}},
//		"databases": {"app": product.Section{"shard": "main"}},
//		"users":     {"app": product.Section{"password": "any"}},
//	}
type Settings map[string]Section

// AnyRole is a shard's hosts: one, which is not asked for its role.
func AnyRole(addr string) []Section { return []Section{{"addr": addr, "role": "any"}} }

// Init has the Fencepost in binary write a first settings file with these flags, and returns what it has written.
func Init(ctx context.Context, binary, file string, flags ...string) (_ Settings, err error) {
	defer try.Catch(&err)
	try.To(program.Run(exec.CommandContext(ctx, binary, append([]string{"init", file}, flags...)...)))
	settings := Settings{}
	return settings, settings.Add(string(try.Get(os.ReadFile(file))))
}

// Add reads TOML and puts it over what there is, key by key.
func (s Settings) Add(text string) error {
	more := map[string]any{}
	if _, err := toml.Decode(text, &more); err != nil {
		return fmt.Errorf("settings %q: %w", text, err)
	}
	for name, section := range more {
		if s[name] == nil {
			s[name] = Section{}
		}
		merge(s[name], section.(Section))
	}
	return nil
}

func merge(into, more Section) {
	for k, v := range more {
		below, ok := into[k].(Section)
		if m, both := v.(Section); ok && both {
			merge(below, m)
		} else {
			into[k] = v
		}
	}
}

// Text is the file. LoopVariable supplies its event_loop, if it has none.
func (s Settings) Text() string {
	var b bytes.Buffer
	e := toml.NewEncoder(&b)
	e.Indent = ""
	if err := e.Encode(map[string]Section(s.withLoop())); err != nil {
		panic(fmt.Sprintf("settings: %v", err)) // a value of a kind that no setting has
	}
	return b.String()
}

// place puts ports into settings that name none, and returns where clients and HTTP are served, "" for no HTTP.
func (s Settings) place() (addr, http string, err error) {
	own := Section{"listen_addr": "127.0.0.1", "unix_socket_dir": ""}
	maps.Copy(own, s["fencepost"])
	s["fencepost"] = own
	if own["listen_port"] == nil {
		_, own["listen_port"], err = pgcluster.FreeAddr()
	}
	if own["admin_http"] == nil && err == nil {
		own["admin_http"], _, err = pgcluster.FreeAddr()
	}
	return net.JoinHostPort(fmt.Sprint(own["listen_addr"]), fmt.Sprint(own["listen_port"])), fmt.Sprint(own["admin_http"]), err
}
