package config

import (
	"os"
	"strings"
)

// hiddenLibpqVariables holds the variables that HideLibpqVariables removed from the environment. It has no lock, so it may be written only
// while no other goroutine reads settings.
var hiddenLibpqVariables = map[string]string{}

// HideLibpqVariables removes the variables whose names begin with PG from the environment, where pgconn would read them. Only the settings
// may determine where and as whom Fencepost logs in. A setting with the value "env:NAME" still finds the removed variables. Call
// HideLibpqVariables first thing in main.
func HideLibpqVariables() {
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "PG") {
			if value, ok := os.LookupEnv(name); ok { // If os.Environ lists a name twice, it is already unset the second time.
				hiddenLibpqVariables[name] = value
				_ = os.Unsetenv(name) // It cannot fail for a name that os.Environ lists.
			}
		}
	}
}

// RestoreLibpqVariables undoes HideLibpqVariables. It is for commands that act as a client and honour libpq's variables, as psql does.
func RestoreLibpqVariables() {
	for name, value := range hiddenLibpqVariables {
		_ = os.Setenv(name, value) // It cannot fail: the variable was set before.
	}
}

// EnvironWithLibpqVariables returns os.Environ plus the variables that HideLibpqVariables removed. Use it to start another Fencepost
// process that must read the same settings.
func EnvironWithLibpqVariables() []string {
	all := os.Environ()
	for name, value := range hiddenLibpqVariables {
		all = append(all, name+"="+value)
	}
	return all
}

// lookupEnv is like os.LookupEnv, but also finds the variables that HideLibpqVariables removed.
func lookupEnv(name string) (string, bool) {
	if value, ok := os.LookupEnv(name); ok {
		return value, true
	}
	value, ok := hiddenLibpqVariables[name]
	return value, ok
}
