package main

import (
	"bytes"
	"fmt"
	"log/syslog"
	"net"
	"strings"
	"testing"
	"time"
)

// PgBouncer's form reaches file and syslog, a client's name forges no line, and repeats are counted.
func TestLogInPgBouncersForm(t *testing.T) {
	t.Parallel()
	daemon, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer daemon.Close()
	var file strings.Builder
	s := &sink{to: &file, format: (&bouncerLog{pid: 7, repeats: map[string]int{}}).format,
		syslog: toSyslog(func() (*syslog.Writer, error) {
			return syslog.Dial("udp", daemon.LocalAddr().String(), facility("local3"), "x")
		})}
	fmt.Fprint(s, strings.Repeat(`{"level":"warn","time":"2026-01-02T03:04:05.000Z","message":"ill"}`+"\n", 13),
		`{"level":"info","time":"2026-01-02T03:05:05.000Z","client":26,"user":"a\nb","database":"d","addr":"unix","reason":"EOF","age":"61.5s","message":"client gone"}`)
	want := strings.Repeat("2026-01-02 03:04:05.000 UTC [7] WARNING ill\n", 10) + "2026-01-02 03:05:05.000 UTC [7] WARNING 3 more times: ill\n" +
		"2026-01-02 03:05:05.000 UTC [7] LOG C-0x1a: d/a b@unix closing because: client unexpected eof (age=61s)\n"
	if file.String() != want {
		t.Error(file.String())
	}
	got := make([]byte, 200)
	_ = daemon.SetDeadline(time.Now().Add(time.Minute))
	if _, _, err := daemon.ReadFrom(got); !bytes.HasPrefix(got, []byte("<156>")) { // local3, warning
		t.Errorf("%q, %v", got, err)
	}
}

func TestStartOnATerminal(t *testing.T) {
	t.Parallel()
	const line = `{"shard":"main","timeline":1,"without_primary_seconds":0.02,"host":"a:5432","epoch":2,"elected":"a:5432","state":"starting",` +
		`"reason":"r","level":"info","message":"shard: view"}` + "\n"
	if got, want := string(worded([]byte(line), true)), `{"level":"info","message":"primary of main is now a:5432 (timeline 1)"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSentences(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ fields, name, want string }{
		{`"shard":"main","elected":"b:5432","timeline":4,"without_primary_seconds":1.31`, "shard: view", "primary of main is now b:5432 (timeline 4), after 1.31 s without one"},
		{`"shard":"main","elected":"b:5432","timeline":0`, "shard: view", "primary of main is now b:5432"},
		{`"shard":"main","elected":"","reason":"a\n\u001b$shard"`, "shard: view", "main has no primary: a $shard"},
		{`"shard":"main","epoch":1,"reason":"r"`, "shard: forget", "shard main: r"},
		{`"version":"1","listeners":["a","b"],"file":"f"`, "process up", "Fencepost 1 serves a, b with f"},
		{`"problem":"no ack from …","detail":"no ack from m1","meaning":"packets were lost"`, "fleet: problem", "packets were lost: no ack from m1"},
		{`"shard":"main"`, "shard: doubt", ""},
		{`"user":"\"message\":\"probe is late","host":"h"`, "client gone", ""},
	} {
		line := fmt.Sprintf(`{%s,"message":%q}`+"\n", c.fields, c.name)
		want := line
		if c.want != "" {
			want = fmt.Sprintf(`{%s,"event":%q,"message":%q}`+"\n", c.fields, c.name, c.want)
		}
		if got := string(worded([]byte(line), false)); got != want {
			t.Errorf("got %swant %s", got, want)
		}
	}
}
