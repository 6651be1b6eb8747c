package world

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// logPrefix is the servers' log_line_prefix, which logLine takes apart. What follows %q only sessions have.
const logPrefix = "%m [%p] %e %q<%u@%d/%a> "

var logLine = regexp.MustCompile(`^(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}) UTC \[(\d+)\] ([0-9A-Z]{5}) (?:<([^@]*@[^/]*)/(.*?)> )?([A-Z]+\d?):  (.*)$`)

// Errors of sessions that a failover brings: read only transaction, the server ends or cannot be used.
var telling = []string{"25006", "57P01", "57P02", "57P03"}

// parseLine takes a line apart. False for one that does not tell of the server's life, and for what continues a line.
func parseLine(text string) (Logged, bool) {
	m := logLine.FindStringSubmatch(text)
	if m == nil {
		return Logged{}, false
	}
	at, err := time.Parse("2006-01-02 15:04:05.000", m[1])
	l := Logged{At: at, SQLSTATE: m[3], App: m[5], Severity: m[6], Text: m[7]}
	session := m[4] != ""
	return l, err == nil && (slices.Contains(telling, l.SQLSTATE) || !session && l.Severity != "ERROR" && l.Severity != "WARNING")
}

// Log returns the lines of all servers' logs from from to to that tell of a server's life (what its own processes say) or
// that have one of the SQLSTATEs a failover brings (25006, 57P01, 57P02, 57P03), in the order of time. It reads
// the files, so the world must still exist. A zero to means until now.
func (o *Observer) Log(from, to time.Time) []Logged {
	var some []Logged
	for _, s := range o.servers {
		for text := range strings.SplitSeq(s.Node.Log(), "\n") {
			if l, ok := parseLine(text); ok && !l.At.Before(from.Truncate(time.Millisecond)) && (to.IsZero() || !l.At.After(to)) {
				l.Server = s.Name
				some = append(some, l)
			}
		}
	}
	slices.SortStableFunc(some, func(a, b Logged) int { return a.At.Compare(b.At) })
	return some
}
