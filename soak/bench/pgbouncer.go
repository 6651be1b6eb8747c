package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"

	"fencepost/soak/rig/debian"
)

// findPgBouncer takes the binary of the options, else the machine's own or Debian's newest. It returns its version and origin.
func (l *lab) findPgBouncer(ctx context.Context) (about string, err error) {
	source := l.opts.pgbouncer
	l.pgbouncer = []string{source}
	if source == "" {
		progress("looking for a PgBouncer from 1.21 on: the machine's, or Debian's newest")
		if l.pgbouncer, source, err = debian.Find(ctx, l.dir, debian.PgBouncer); err != nil {
			return "", fmt.Errorf("%w (or say PGBOUNCER=path)", err)
		}
	}
	out, err := exec.Command(l.pgbouncer[0], append(slices.Clone(l.pgbouncer[1:]), "-V")...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s -V: %w: %s", l.pgbouncer, err, out)
	}
	return pgbouncerVersion(string(out)) + ", " + source, nil
}

var libraries = regexp.MustCompile(`(?m)^(libevent.*)|^tls: (\S+ ?\S*)`)

// pgbouncerVersion makes one line of what pgbouncer -V prints.
func pgbouncerVersion(out string) string {
	first, rest, _ := strings.Cut(strings.TrimSpace(out), "\n")
	var libs []string
	for _, m := range libraries.FindAllStringSubmatch(rest, -1) {
		libs = append(libs, m[1]+m[2])
	}
	if len(libs) == 0 {
		return first
	}
	return first + " (" + strings.Join(libs, ", ") + ")"
}
