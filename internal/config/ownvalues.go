package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// ownKeys are the settings, by section, in which processes that share one file may differ. They accept "env:NAME". The console's SET
// can change none of them, so it cannot be used to read the environment.
var ownKeys = map[string][]string{
	"fencepost": {"listen_addr", "listen_port", "admin_http", "unix_socket_dir", "pidfile", "logfile"},
	"shards":    {"state_file"},
	"fleet":     {"member", "bind", "advertise", "join"},
}

// ownValue resolves "env:NAME" for one of ownKeys, and returns any other value as it is. If the variable has no usable value, it notes a
// problem and returns false.
func (r *reader) ownValue(raw any, of reflect.Type, at []string) (any, bool) {
	written, _ := raw.(string)
	name, isVariable := strings.CutPrefix(written, "env:")
	if !isVariable || !slices.Contains(ownKeys[at[0]], at[len(at)-1]) {
		return raw, true
	}
	text, isSet := r.secrets.env(name)
	value := asWritten(of, text)
	_, isNumber := value.(int64)
	var fault string
	switch {
	case !isSet:
		fault = "is not set"
	case strings.TrimSpace(text) == "":
		fault = "is empty"
	case of.Kind() == reflect.Int && !isNumber:
		fault = "must be a number"
	default:
		return value, true
	}
	r.problem(fmt.Sprintf("the environment variable %q %s", name, fault), nil, at...)
	return nil, false
}
