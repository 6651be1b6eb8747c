package parser

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"fencepost/internal/sqltext"
)

var suite = flag.String("suite", "", "the folder with the SQL files of PostgreSQL's regression suite")

// endOfStatement also matches the lines with psql's own commands.
var endOfStatement = regexp.MustCompile(`(?m);[ \t]*(--.*)?$|^\\.*$`)

// statementsOf cuts a script without Fencepost's lexer, which is under test. The parser refuses the few pieces that are cut wrongly.
func statementsOf(script string) (all []string) {
	start := 0
	for _, end := range endOfStatement.FindAllStringIndex(script, -1) {
		piece := script[start:end[0]]
		if isInBody := strings.Count(piece, "$$")%2 == 1; !isInBody {
			all = append(all, strings.TrimSpace(piece))
			start = end[1]
		}
	}
	return all
}

// The suite seldom calls a function that touches the session. So the probe takes the place of one name after the other.
func TestRegressionSuite(t *testing.T) {
	c := comparison{T: t}
	files, err := filepath.Glob(filepath.Join(*suite, "*.sql"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no SQL files in -suite %q; make test-parser fetches them", *suite)
	}
	for _, file := range files {
		script, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, statement := range statementsOf(string(script)) {
			tree := c.compareStatements(statement)
			if runsQuery.MatchString(tree) && !strings.Contains(statement, probe) {
				c.replaceNames(statement)
			}
		}
	}
	c.requireAtLeast(5000)
}

// replaceNames tries the probe for each name before a parenthesis, after a dot or after AS.
func (c *comparison) replaceNames(sql string) {
	l := sqltext.NewLexer([]byte(sql))
	var last sqltext.Token
	for t := l.Next(); t.Class != sqltext.EndOfText; last, t = t, l.Next() {
		if t.IsName() && (l.Peek().Char == '(' || last.Char == '.' || l.Is(last, "as")) {
			c.compareProbe(sql[:t.Start] + probe + sql[t.End:])
		}
	}
}
