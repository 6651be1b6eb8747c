// Command fencepost is a PostgreSQL pooler and proxy.
//
// This package has the commands, their flags and the wiring. Programs for developers do not belong under cmd, because go install
// ./cmd/... is for users.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"fencepost/internal/config"
	"fencepost/internal/config/pgbouncer"
)

// version is set at build time (-ldflags -X main.version=…); version.go adds the commit.
var version = "0.8.0-dev"

func main() {
	config.HideLibpqVariables()
	if filepath.Base(os.Args[0]) == "pgbouncer" || namesINI(os.Args[1:]) {
		os.Args = slices.Insert(os.Args, 1, "pgbouncer")
	}
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") && isURL(os.Args[1]) { // The error for an unknown command would show the password.
		fmt.Fprintln(os.Stderr, "Error: put a command before the URL, as in: fencepost serve URL")
		os.Exit(1)
	}
	if err := root().ExecuteContext(context.Background()); err != nil {
		if e, ok := errors.AsType[exitError](err); ok {
			os.Exit(e.status)
		}
		os.Exit(1)
	}
}

// namesINI reports whether the arguments are PgBouncer's: a pgbouncer.ini, and no command.
func namesINI(args []string) bool {
	hasINIFormat := func(arg string) bool { return pgbouncer.DetectFormat(arg) == pgbouncer.INI }
	if command, _, _ := root().Find(args); !command.HasParent() && slices.ContainsFunc(args, hasINIFormat) {
		return true
	}
	ini := func(arg string) bool { return strings.HasSuffix(arg, ".ini") }
	return slices.ContainsFunc(args, ini) && (ini(args[0]) || strings.HasPrefix(args[0], "-"))
}
