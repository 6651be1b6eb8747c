package kubernetes

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"fencepost/soak/rig/try"
)

// This file runs kubectl and helm in the lab's namespace, and keeps what they print in commands.log.

func (l *lab) kubectl(ctx context.Context, args ...string) string {
	return try.Get(l.command(ctx, "kubectl", args...))
}

func (l *lab) helm(ctx context.Context, args ...string) {
	try.Get(l.command(ctx, "helm", args...))
}

// command returns the standard output. Its error has the command line and the error output.
func (l *lab) command(ctx context.Context, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	line := name + " " + strings.Join(args, " ")
	l.log("%s $ %s\n", clockTime(time.Now()), line)

	var output, complaints strings.Builder
	cmd := l.plan.Node.Client(ctx, name, append([]string{"--namespace", l.namespace}, args...)...)
	cmd.Stdout = &output
	cmd.Stderr = &complaints
	err := cmd.Run()
	l.log("%s%s\n", &output, &complaints)
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", line, err, strings.TrimSpace(complaints.String()))
	}
	return output.String(), nil
}

func (l *lab) log(format string, args ...any) {
	file := try.Get(os.OpenFile(filepath.Join(l.dir, "commands.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644))
	defer file.Close()
	fmt.Fprintf(file, format, args...)
}

// writeFile returns the path of a file for a command to read.
func (l *lab) writeFile(name string, content []byte) string {
	path := filepath.Join(l.dir, name)
	try.To(os.WriteFile(path, content, 0o600))
	return path
}

// describePods logs what an operator would look at first.
func (l *lab) describePods(ctx context.Context) {
	l.kubectl(ctx, "get", "pods,persistentvolumeclaims,events", "--output", "wide")
}
