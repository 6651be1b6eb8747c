// Package script has the tests of pure machines driven by the texts in their testdata: commands, and below "run" one event a line,
// each a verb and then words in any order, some of them key=value. A word that nobody asks for is a mistake in the text.
package script

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// Start is when the time of a script begins.
var Start = time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)

// Run plays each file of testdata with a player of its own, which is given command after command and the lines below it, and
// returns what comes of it.
func Run(t *testing.T, fresh func() func(command *Words, lines string) string) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		play := fresh()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			w := &Words{T: t, Verb: d.Cmd}
			for _, a := range d.CmdArgs {
				word := a.Key
				if len(a.Vals) > 0 {
					word += "=" + strings.Join(a.Vals, ",")
				}
				w.rest = append(w.rest, word)
			}
			defer w.Done()
			return play(w, d.Input)
		})
	})
}

// Clock is the time of a script. A line "+100ms" lets it pass.
type Clock struct{ Now time.Time }

// Lines repeats each line, and below it, indented, what each makes of it. Before every event step passes.
func (c *Clock) Lines(command *Words, lines string, step time.Duration, each func(*Words) []string) string {
	var out strings.Builder
	for line := range strings.SplitSeq(lines, "\n") {
		if c.Passes(command.T, line) {
			fmt.Fprintf(&out, "%s: %v\n", line, c.Now.Sub(Start))
			continue
		}
		c.Now = c.Now.Add(step)
		fmt.Fprintln(&out, line)
		w := Parse(command.T, line)
		out.WriteString(Indent(each(w)))
		w.Done()
	}
	return out.String()
}

// Indent writes answers below what they are for.
func Indent(answers []string) (text string) {
	for _, a := range answers {
		text += "    " + a + "\n"
	}
	return text
}

// Passes reports whether the line lets time pass.
func (c *Clock) Passes(t *testing.T, line string) bool {
	text, ok := strings.CutPrefix(line, "+")
	if ok {
		c.Now = c.Now.Add(duration(t, text))
	}
	return ok
}

// Words are those of one line. Each is there until it has been asked for.
type Words struct {
	T    *testing.T
	Verb string
	rest []string
}

// Parse splits a line.
func Parse(t *testing.T, line string) *Words {
	f := strings.Fields(line)
	return &Words{T: t, Verb: f[0], rest: f[1:]}
}

func (w *Words) take(key string) (value string, ok bool) {
	i := slices.IndexFunc(w.rest, func(word string) bool { k, _, _ := strings.Cut(word, "="); return k == key })
	if i < 0 {
		return "", false
	}
	_, value, _ = strings.Cut(w.rest[i], "=")
	w.rest = slices.Delete(w.rest, i, i+1)
	return value, true
}

// Next is the first word that is left, "" if there is none.
func (w *Words) Next() string {
	if len(w.rest) == 0 {
		return ""
	}
	word := w.rest[0]
	w.rest = w.rest[1:]
	return word
}

// All are the words that are left.
func (w *Words) All() []string {
	all := w.rest
	w.rest = nil
	return all
}

// Has reports whether a word is there, alone or as a key.
func (w *Words) Has(word string) bool { _, ok := w.take(word); return ok }

// Times is N of "N times", or 1.
func (w *Words) Times() int {
	i := slices.Index(w.rest, "times")
	if i < 1 {
		return 1
	}
	defer func() { w.rest = slices.Delete(w.rest, i-1, i+1) }()
	return number[int](w.T, w.rest[i-1])
}

// Text is a key's value, or without.
func (w *Words) Text(key, without string) string {
	if value, ok := w.take(key); ok {
		return value
	}
	return without
}

// List is a key's values.
func (w *Words) List(key string) []string {
	return strings.FieldsFunc(w.Text(key, ""), func(r rune) bool { return r == ',' })
}

// Duration is a key's value, or without.
func (w *Words) Duration(key string, without time.Duration) time.Duration {
	if value, ok := w.take(key); ok {
		return duration(w.T, value)
	}
	return without
}

// Number is a key's value, or without.
func Number[N int | uint32 | uint64](w *Words, key string, without N) N {
	if value, ok := w.take(key); ok {
		return number[N](w.T, value)
	}
	return without
}

// NextNumber is the first word that is left.
func NextNumber[N int | uint32 | uint64](w *Words) N { return number[N](w.T, w.Next()) }

// NextDuration is the first word that is left; with none, 0.
func (w *Words) NextDuration() time.Duration {
	if text := w.Next(); text != "" {
		return duration(w.T, text)
	}
	return 0
}

// Done fails the test if a word is left.
func (w *Words) Done() {
	if len(w.rest) > 0 {
		w.T.Errorf("%s: not understood: %q", w.Verb, w.rest)
	}
}

func duration(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func number[N int | uint32 | uint64](t *testing.T, text string) N {
	t.Helper()
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return N(n)
}
