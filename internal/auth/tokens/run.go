package tokens

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// limit bounds a run; the program and all that it started are killed then.
	limit = 30 * time.Second
	// maxOutput bounds what is taken of the program, in bytes.
	maxOutput = 64 << 10
)

// run runs a program and reads what it prints: the password, and on a second line, if there is one, when it expires.
func run(args []string) (*printed, error) {
	began := time.Now()
	output, err := Output("password_command", args)
	if err != nil {
		return nil, err
	}
	p, err := parse(output, began)
	if err != nil {
		return nil, fmt.Errorf("password_command: %w", err)
	}
	if !p.valid() { // a failure: the last password stays, and the next run waits
		return nil, errOver
	}
	return p, nil
}

// Output runs the program of a setting, within a limit of time, and returns the first 64 KiB that it prints. Errors do not hold them.
// env are further variables, as NAME=value.
func Output(setting string, args []string, env ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	out, complaints := &head{}, &head{}
	cmd.Stdout, cmd.Stderr, cmd.Env = out, complaints, append(cmd.Environ(), env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return "", fmt.Errorf("%s failed: it did not finish within %s%s", setting, limit, complaints.lastLine())
	case err != nil:
		return "", fmt.Errorf("%s failed: %w%s", setting, err, complaints.lastLine())
	}
	return out.kept.String(), nil
}

// parse reads the output of a program that was started at began. Errors do not hold it.
func parse(output string, began time.Time) (*printed, error) {
	if len(output) >= maxOutput {
		return nil, errors.New("it printed more than 64 KiB")
	}
	password, rest, _ := strings.Cut(strings.TrimRight(output, "\r\n"), "\n")
	p := &printed{password: strings.TrimSuffix(password, "\r"), at: began}
	switch rest = strings.TrimSpace(rest); {
	case p.password == "" || strings.ContainsRune(p.password, 0):
		return nil, errors.New("it printed no password on its first line")
	case rest == "":
		return p, nil
	}
	if n, err := strconv.ParseInt(rest, 10, 64); err == nil {
		p.expires = time.Unix(n, 0)
	} else if d, err := time.ParseDuration(rest); err == nil {
		p.expires = began.Add(d)
	} else if p.expires, err = time.Parse(time.RFC3339, rest); err != nil {
		return nil, errors.New("its second line must be when the password expires: a time as 2030-01-31T12:00:00Z, seconds since 1970, or a duration as 15m")
	}
	return p, nil
}

// head keeps the beginning of what is written to it. The buffer is not embedded: io.Copy would use its ReadFrom and pass the bound.
type head struct{ kept bytes.Buffer }

// Write implements io.Writer.
func (h *head) Write(b []byte) (int, error) {
	h.kept.Write(b[:min(len(b), maxOutput-h.kept.Len())])
	return len(b), nil
}

// lastLine is the program's last word, behind a colon.
func (h *head) lastLine() string {
	text := strings.TrimSpace(h.kept.String())
	text = text[strings.LastIndexByte(text, '\n')+1:]
	if text == "" {
		return ""
	}
	return ": " + strings.ToValidUTF8(text[:min(len(text), 300)], "")
}
