package config

import (
	"os"
	"strings"
)

// libpqVariables are the variables that HideLibpqVariables took. It is written before the process has a second goroutine that reads settings.
var libpqVariables = map[string]string{}

// HideLibpqVariables takes the variables whose names begin with PG out of the environment, where pgconn would read them: only
// the settings may say where and as whom Fencepost logs in. "env:NAME" still finds them. Call it first thing in main.
func HideLibpqVariables() {
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); strings.HasPrefix(name, "PG") {
			if value, ok := os.LookupEnv(name); ok { // not where the name stands twice
				libpqVariables[name] = value
				_ = os.Unsetenv(name) // fails for no name that os.Environ lists
			}
		}
	}
}

// RestoreLibpqVariables undoes HideLibpqVariables, for a command that is a client as psql is.
func RestoreLibpqVariables() {
	for name, value := range libpqVariables {
		_ = os.Setenv(name, value) // it was there before
	}
}

// Environ is os.Environ with the hidden variables, for another Fencepost process that is to read the same settings.
func Environ() []string {
	all := os.Environ()
	for name, value := range libpqVariables {
		all = append(all, name+"="+value)
	}
	return all
}

func lookupEnv(name string) (string, bool) {
	if value, ok := os.LookupEnv(name); ok {
		return value, true
	}
	value, ok := libpqVariables[name]
	return value, ok
}
