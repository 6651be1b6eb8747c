package querystats

import (
	"fmt"
	"hash/maphash"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/internal/conversation"
	"fencepost/internal/wire"
	"fencepost/test/kit/pieces"
)

// talk is a lease with a clock, in milliseconds.
type talk struct {
	LeaseTracker
	counts *ShapeTable
	now    time.Duration
	piece  int // messages are cut into pieces of this size, unless it is 0
}

func begin(t *ShapeTable, waited time.Duration) *talk {
	k := &talk{counts: t}
	k.SetPool(PoolKey{"db", "u"})
	k.BeginLease(0, waited*time.Millisecond)
	k.BeginRequest(t, 0)
	return k
}

func newTable() *ShapeTable { return &ShapeTable{Seed: maphash.MakeSeed()} }

// encode takes messages as their type and body, with | for a zero byte.
func encode(messages ...string) (p []byte) {
	for _, m := range messages {
		n := len(m) + 3
		p = append(append(p, m[0], byte(n>>24), byte(n>>16), byte(n>>8), byte(n)), strings.ReplaceAll(m[1:], "|", "\x00")...)
	}
	return p
}

func (k *talk) pieces(p []byte) [][]byte {
	if k.piece == 0 {
		return [][]byte{p}
	}
	return slices.Collect(slices.Chunk(p, k.piece))
}

func (k *talk) send(after time.Duration, messages ...string) {
	k.now += after * time.Millisecond
	var sc wire.Scanner
	for _, p := range k.pieces(encode(messages...)) {
		for len(p) > 0 {
			m, n, _ := sc.Next(p)
			k.BeginSending(k.now)
			k.RecordSentFragment(&m, nil)
			p = p[n:]
		}
	}
}

// answer takes the server to be at rest behind a last ReadyForQuery.
func (k *talk) answer(after time.Duration, messages ...string) {
	k.now += after * time.Millisecond
	last, stream := messages[len(messages)-1], encode(messages...)
	all := slices.Collect(pieces.Of(stream, len(k.pieces(stream)[0])))
	for i, p := range all {
		end := i == len(all)-1
		failed := slices.ContainsFunc(p, func(a conversation.Answer) bool { return a.StartsMessage(wire.MsgErrorResponse) })
		k.RecordAnswers(p, k.now, ConnStateAfterAnswers{HadError: failed, HasAnsweredAll: end && last[0] == 'Z', IsIdle: end && last == "ZI"})
	}
}

// figures are calls, errors, and the times waited, on the server and idle.
func figures(t *ShapeTable) (lines []string) {
	for _, r := range MergeRows(t.Rows(false), MaxShapes) {
		lines = append(lines, fmt.Sprint(r.Query, ": ", r.Calls, r.Errors, r.Waited.Milliseconds(), r.Server.Milliseconds(), r.Idle.Milliseconds()))
	}
	slices.Sort(lines)
	return lines
}

func TestWhatIsBooked(t *testing.T) {
	const syntax = "EC42601||"
	for name, c := range map[string]struct {
		play func(*talk)
		want []string
		cut  bool // the same with all in pieces
	}{
		"a transaction": {func(k *talk) {
			k.send(0, "QBEGIN|")
			k.answer(1, "C", "ZT")
			k.send(2, "QUPDATE t SET a = 1|")
			k.answer(10, "C", "ZT")
			k.send(500, "QCOMMIT|")
			k.answer(3, "C", "ZI")
			k.now += time.Hour // in session mode
		}, []string{"begin: 1 0 0 1 2", "commit: 1 0 0 3 0", "update t set a = ?: 1 0 7 10 500"}, true},
		"statements of one query": {func(k *talk) {
			k.send(0, "QBEGIN; SELECT a;; SELECT b; COMMIT|")
			k.answer(10, "C", "T", "Dx", "C", "T", "C", "C", "ZI")
		}, []string{"begin: 1 0 0 0 0", "commit: 1 0 0 0 0", "select a: 1 0 7 5 0", "select b: 1 0 0 5 0"}, false},
		"texts that come again": {func(k *talk) {
			for i := range 3 {
				k.send(0, fmt.Sprintf("QSELECT t%d, %d|", i/2, i), "QSELECT a; SELECT b|", fmt.Sprintf(`QSELECT "n %d"|`, i/2))
				k.answer(0, "C", "ZI", "C", "C", "ZI", "C", "ZI")
			}
		}, []string{`select "n 0": 2 0 0 0 0`, `select "n 1": 1 0 0 0 0`, "select a: 3 0 0 0 0", "select b: 3 0 0 0 0", "select t0, ?: 2 0 7 0 0", "select t1, ?: 1 0 0 0 0"}, true},
		"an error skips the rest": {func(k *talk) {
			k.send(0, "P|SELECT 1/0|", "B||", "E|", "QSELECT skipped|", "S", "QSELECT a; SELECT skipped|", "QSELECT b|")
			k.answer(0, "1", "2", "E", "ZI", "E", "ZI", "C", "ZI")
		}, []string{"select ? / ?: 0 1 7 0 0", "select a: 0 1 0 0 0", "select b: 1 0 0 0 0"}, true},
		"named statements and a portal in parts": {func(k *talk) {
			k.send(0, "Ps|SELECT a|", "Pt|SELECT b|", "S")
			k.answer(0, "1", "1", "ZT")
			k.send(0, "Bp|s|", "B|t|", "Ep|", "E|", "Ep|", "B|unknown|", "E|", "S")
			k.answer(0, "2", "2", "Dx", "s", "C", "C", "2", "C", "ZI")
		}, []string{"other: 1 0 0 0 0", "select a: 1 0 7 0 0", "select b: 1 0 0 0 0"}, true},
		"prepared without a Sync": {func(k *talk) {
			k.send(0, "Ps|SELECT a|", "DSs|", "H")
			k.answer(2, "1", "t", "T")
			k.now += 40 * time.Millisecond
		}, []string{"select a: 0 0 7 2 40"}, true},
		"BEGIN comes back with the first rows": {func(k *talk) {
			k.send(0, "P|BEGIN|", "B||", "E|", "P|SELECT a|", "B||", "E|", "S")
			k.answer(100, "1", "2", "C", "1", "2", "Dx")
			k.answer(5, "C", "ZT")
		}, []string{"begin: 1 0 0 0 0", "select a: 1 0 7 105 0"}, true},
		"an error at the commit": {func(k *talk) {
			k.send(0, "P|INSERT INTO t VALUES (1)|", "B||", "E|", "S")
			k.answer(4, "1", "2", "C", "E", "ZI")
		}, []string{"insert into t values (?): 1 1 7 4 0"}, true},
		"a Bind fails before its Execute is sent": {func(k *talk) {
			k.send(0, "P|SELECT a|", "B||", "H")
			k.answer(0, "1", "E")
			k.send(0, "E|", "P|SELECT skipped|", "B||", "E|", "S")
			k.answer(0, "ZI")
		}, []string{"select a: 0 1 7 0 0"}, true},
		"cut off": {func(k *talk) {
			k.send(0, "QBEGIN; SELECT a|")
			k.now += 30 * time.Millisecond
		}, []string{"select a: 0 1 7 30 0"}, true},
		"what is no SQL is not kept": {func(k *talk) {
			k.send(0, "QSELECT a; hunter2 was my password|")
			k.answer(1, syntax, "ZI")
		}, []string{"other: 0 1 7 1 0"}, false},
		"a reset in between": {func(k *talk) {
			k.send(0, "QSELECT a|")
			k.now += time.Second
			k.FlushElapsedTime(k.now)
			k.counts.Reset()
			k.answer(5, "C", "ZI")
		}, []string{"select a: 1 0 0 5 0"}, true},
	} {
		for piece := range map[bool]int{false: 1, true: 8}[c.cut] {
			k := begin(newTable(), 7)
			k.piece = piece
			c.play(k)
			k.EndLease(k.now)
			if got := figures(k.counts); !slices.Equal(got, c.want) {
				t.Errorf("%s, in pieces of %d: %q, want %q", name, piece, got, c.want)
			}
			if name == "what is no SQL is not kept" && len(k.counts.shapes) > 0 {
				t.Errorf("%q is stored", k.counts.shapes[0].text)
			}
		}
	}
}

// A holder's statement is known with and without a table, and has no constant.
func TestQuery(t *testing.T) {
	for _, table := range []*ShapeTable{newTable(), nil} {
		k := begin(table, 0)
		k.send(0, "QBEGIN; SELECT 'secret'|")
		if got := k.CurrentShapeText(); got != "begin; select ?" {
			t.Errorf("running: %q", got)
		}
		k.answer(1, "C", "C", "ZT")
		if got := k.CurrentShapeText(); !strings.HasSuffix(got, "select ?") {
			t.Errorf("idle: %q", got)
		}
		k.send(0, "QSELECT a, '"+strings.Repeat("secret ", 1<<16)+"'|")
		if got := k.CurrentShapeText(); !strings.HasPrefix(got, "select") || strings.Contains(got, "secret") {
			t.Errorf("long: %.100q", got)
		}
		if k.EndLease(k.now); k.CurrentShapeText() != "" || strings.Contains(string(k.text[:cap(k.text)]), "secret") {
			t.Errorf("after the lease: %q, %.100q", k.CurrentShapeText(), k.text[:cap(k.text)])
		}
	}
}

func (k *talk) run(sql string, took time.Duration) {
	k.send(0, "Q"+sql+"|")
	k.answer(took, "C", "ZI")
}

// Generated SQL from generated applications leaves memory flat, and the shapes that were heavy by time or by calls in the table.
func TestGeneratedShapes(t *testing.T) {
	k := begin(newTable(), 0)
	k.run("SELECT slow", 5000)
	for range 50 {
		k.run("SELECT frequent", 0)
	}
	const generated = 100_000
	var heap [2]uint64
	for half := range heap {
		for i := range generated / 2 {
			k.Application = fmt.Sprint("app", i)
			if k.run(fmt.Sprintf("SELECT c_%d_%d", half, i), 10); half == 1 && i%100 == 0 {
				k.run("SELECT late", 1)
			}
		}
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		heap[half] = stats.HeapAlloc
	}
	if heap[1] > heap[0]+256<<10 {
		t.Errorf("the heap grew from %d to %d bytes", heap[0], heap[1])
	}
	for _, byApplication := range []bool{false, true} {
		calls, all, share := map[string]uint64{}, uint64(0), 0.0
		rows := MergeRows(k.counts.Rows(byApplication), 2*MaxShapes)
		for _, r := range rows {
			calls[r.Query] += r.Calls
			all, share = all+r.Calls, share+r.Share
		}
		if calls["select slow"] != 1 || calls["select frequent"] != 50 || calls["select late"] < 490 || all != generated+551 || len(calls) > MaxShapes+1 || share < 0.999 || share > 1.001 {
			t.Errorf("%d shapes, %d calls, share %v; slow %d, frequent %d, late %d", len(calls), all, share, calls["select slow"], calls["select frequent"], calls["select late"])
		}
	}
	if rows := MergeRows(k.counts.Rows(false), 10); len(rows) != 11 || !slices.ContainsFunc(rows, func(r ReportRow) bool { return r.Query == "select frequent" }) {
		t.Errorf("the ten heaviest: %v", rows)
	}
}

type named string

func (n named) AppendTextPrefix(dst, _ []byte, _ int) []byte { return append(dst, n...) }

var seedOfNamed = maphash.MakeSeed()

func (n named) TextHash([]byte) (uint64, bool) { return maphash.String(seedOfNamed, string(n)), true }

// requestsOfPgbench are its SELECT in the three modes, each as a function that runs one lease.
func requestsOfPgbench(table *ShapeTable) map[string]func() {
	const sql = "SELECT abalance FROM pgbench_accounts WHERE aid = 12345;|"
	var known PreparedStatements = named(strings.ReplaceAll(sql, "|", "\x00"))
	lease := func(sent, answer []byte) func() {
		var l LeaseTracker
		var all []wire.Fragment
		for m := range wire.Messages(sent) {
			all = append(all, wire.Fragment{Type: m.Type, First: true, Last: true, Body: m.Body})
		}
		answers := conversation.SplitMessages(nil, answer)
		return func() {
			l.SetPool(PoolKey{"db", "u"})
			l.BeginLease(0, 1)
			l.BeginRequest(table, 0)
			for i := range all {
				l.RecordSentFragment(&all[i], known)
			}
			l.RecordAnswers(answers, 5, ConnStateAfterAnswers{HasAnsweredAll: true, IsIdle: true})
			l.EndLease(5)
		}
	}
	return map[string]func(){
		"simple":   lease(encode("Q"+sql), encode("T", "Dx", "C", "ZI")),
		"extended": lease(encode("P|"+sql, "B||", "DP|", "E|", "S"), encode("1", "2", "T", "Dx", "C", "ZI")),
		"prepared": lease(encode("B|s|", "DP|", "E|", "S"), encode("2", "T", "Dx", "C", "ZI")),
	}
}

func TestNoAllocation(t *testing.T) {
	for _, table := range []*ShapeTable{newTable(), nil} {
		for name, run := range requestsOfPgbench(table) {
			if n := testing.AllocsPerRun(100, run); n != 0 {
				t.Errorf("%s: %v allocations", name, n)
			}
		}
	}
}

func BenchmarkLease(b *testing.B) {
	for state, table := range map[string]*ShapeTable{"on": newTable(), "off": nil} {
		for name, run := range requestsOfPgbench(table) {
			b.Run(state+"/"+name, func(b *testing.B) {
				for b.Loop() {
					run()
				}
			})
		}
	}
}

// Whatever the two sides send, a lease neither fails nor keeps anything beyond its end.
func FuzzLease(f *testing.F) {
	f.Add(encode("Ps|SELECT 1|", "Bp|s|", "Ep|", "CSs|", "S", "Qa;b|", "F"), encode("1", "2", "C", "3", "ZI", "EC42601||", "ZI", "V", "ZI"), 3)
	f.Fuzz(func(t *testing.T, sent, answer []byte, piece int) {
		k := begin(newTable(), 1)
		var sc wire.Scanner
		for p := range slices.Chunk(sent, 1+piece&63) {
			for len(p) > 0 {
				m, n, err := sc.Next(p)
				if err != nil {
					return
				}
				k.BeginSending(1)
				k.RecordSentFragment(&m, nil)
				p = p[n:]
			}
		}
		for p := range pieces.Of(answer, 1+piece&63) {
			k.RecordAnswers(p, 2, ConnStateAfterAnswers{})
		}
		if k.EndLease(3); k.CurrentShapeText() != "" {
			t.Error(k.CurrentShapeText())
		}
	})
}
