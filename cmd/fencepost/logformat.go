package main

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxRepeats is how often the same warning is written in a minute; maxRemembered bounds the texts that are counted.
const maxRepeats, maxRemembered = 10, 1000

// bouncerLog is log_format = "pgbouncer". Logins, closes and statistics get PgBouncer's words, other events its frame.
type bouncerLog struct {
	pid     int
	since   time.Time
	repeats map[string]int // of warnings, since then
}

// event is a line of the log, by field.
type event map[string]any

// take removes a field and returns its text, "" if it is missing.
func (e event) take(key string) string {
	v, ok := e[key]
	if !ok {
		return ""
	}
	delete(e, key)
	return fmt.Sprint(v)
}

var bouncerLevels = map[string]string{"debug": "DEBUG", "info": "LOG", "warn": "WARNING", "error": "ERROR"}

// bouncerReasons are PgBouncer's words for the reasons of a close.
var bouncerReasons = map[string]string{
	"client closed the connection": "client close request", "EOF": "client unexpected eof", "broken": "unclean server",
	"reconnect": "database configuration changed", "server_idle_timeout": "server idle timeout", "server_lifetime": "server lifetime over",
	"paused": "pause mode", "permit needed elsewhere": "evicted",
}

func (l *bouncerLog) format(line []byte) (out []byte) {
	e := decode(line)
	if e == nil {
		return line
	}
	at, err := time.Parse(time.RFC3339, e.take("time"))
	if err != nil {
		at = time.Now()
	}
	write := func(level, text string) {
		out = fmt.Appendf(out, "%s [%d] %s %s\n", at.Format("2006-01-02 15:04:05.000 MST"), l.pid, level, oneLine(text))
	}
	if at.Sub(l.since) >= time.Minute {
		for text, n := range l.repeats {
			if n > maxRepeats {
				write("WARNING", fmt.Sprintf("%d more times: %s", n-maxRepeats, text))
			}
		}
		clear(l.repeats)
		l.since = at
	}
	level, message := cmp.Or(bouncerLevels[e.take("level")], "LOG"), e.take("message")
	if message == "error sent to client" {
		level = "WARNING"
	}
	who, text := e.socket(), e.words(message)
	if level == "WARNING" && (len(l.repeats) < maxRemembered || l.repeats[text] > 0) {
		if l.repeats[text]++; l.repeats[text] > maxRepeats {
			return out
		}
	}
	write(level, who+text)
	return out
}

// socket names the client or server connection that an event is about; "" for none.
func (e event) socket() string {
	kind, id, addr := "C", "client", "addr"
	if e[id] == nil {
		kind, id, addr = "S", "backend", "host"
	}
	if e[id] == nil || e[addr] == nil || e["database"] == nil {
		return ""
	}
	n, _ := strconv.ParseUint(e.take(id), 10, 64) // ours
	return fmt.Sprintf("%s-%#x: %s/%s@%s ", kind, n, e["database"], e["user"], e.take(addr))
}

func (e event) words(message string) string {
	switch message {
	case "client logged in":
		return fmt.Sprintf("login attempt: db=%s user=%s tls=%s replication=%s", e["database"], e["user"], cmp.Or(e.take("tls"), "no"),
			map[bool]string{true: "yes", false: "no"}[e["replication"] == true])
	case "client gone", "server connection closed":
		age, _ := time.ParseDuration(e.take("age")) // ours
		reason := e.take("reason")
		if e["expected"] == false {
			reason = "server conn crashed?"
		}
		return fmt.Sprintf("closing because: %s (age=%ds)", cmp.Or(bouncerReasons[reason], reason), int(age.Seconds()))
	case "error sent to client":
		return "pooler error: " + e.take("error")
	case "server connection opened":
		if from, err := netip.ParseAddrPort(e.take("from")); err == nil {
			return fmt.Sprintf("new connection to server (from %s)", from)
		}
		return "new connection to server"
	case "server login failed":
		if e["rejected"] == true {
			return "server login failed: " + strings.Replace(e.take("error"), ":", "", 1)
		}
		return connectFailure(e.take("error"))
	case "server connection opened after a failure":
		if text := fmt.Sprint(e["error"]); !strings.Contains(text, "connect_query") {
			return "another host: " + connectFailure(text)
		}
	case "listening":
		return "listening on " + e.take("addr")
	case "stats":
		return os.Expand("stats: $xact_count xacts/s, $query_count queries/s, $client_parse_count client parses/s, $server_parse_count server parses/s, "+
			"$bind_count binds/s, in $recv B/s, out $sent B/s, xact $xact_time us, query $query_time us, wait $wait_time us",
			func(name string) string { return e.take("avg_" + name) })
	}
	for _, key := range slices.Sorted(maps.Keys(e)) {
		if value := e.take(key); value != "" {
			message += " " + key + "=" + value
		}
	}
	return message
}

// connectFailure puts PgBouncer's word for the kind of a failure in front of its text.
func connectFailure(text string) string {
	kind := "connect failed"
	switch {
	case strings.Contains(text, "lookup "): // the beginning of every net.DNSError
		kind = "server DNS lookup failed"
	case strings.Contains(text, "x509: "):
		kind = "certificate verify failed"
	case strings.Contains(text, "timeout"), strings.Contains(text, "deadline exceeded"):
		kind = "connect timeout"
	}
	return "closing because: " + kind + ": " + text
}
