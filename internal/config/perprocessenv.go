package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// perProcessKeys lists, by section, the settings that may differ between processes that share one settings file. These settings accept
// "env:NAME". The console's SET can change none of them, so SET cannot be used to read the environment.
var perProcessKeys = map[string][]string{
	"fencepost": {"listen_addr", "listen_port", "admin_http", "unix_socket_dir", "pidfile", "logfile"},
	"shards":    {"state_file"},
	"fleet":     {"member", "bind", "advertise", "join"},
}

// resolvePerProcessValue resolves "env:NAME" if the setting is one of perProcessKeys, and returns any other value unchanged. If the
// variable has no usable value, it records a problem and returns false.
func (r *reader) resolvePerProcessValue(raw any, of reflect.Type, at []string) (any, bool) {
	written, _ := raw.(string)
	name, isVariable := strings.CutPrefix(written, "env:")
	if !isVariable || !slices.Contains(perProcessKeys[at[0]], at[len(at)-1]) {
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
