package top

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// model is what the screen shows. Keys and answers change it; it does no I/O.
type model struct {
	address  string
	tab      int
	at       time.Time // of rows
	findings []row     // of SHOW FINDINGS
	shards   []row
	rows     []row
	visible  []row  // filtered and sorted
	chosen   string // the key of the row under the cursor, which follows that row
	top      int    // the first row on the screen
	left     int    // the first column on the screen

	sort           int
	reverse        bool
	filter         string
	typing, frozen bool
	quit           bool

	fleet, byApplication bool   // of Holders and Queries
	remarks              string // the console's notices on rows

	question, asked string // asked is the command behind the question
	confirmed       string // a command that is to be sent
	message, lost   string
}

func (m *model) query() string {
	t := &tabs[m.tab]
	sql := "SHOW SHARDS; SHOW " + t.show
	if m.byApplication && t.name == "Queries" {
		sql += " BY APPLICATION"
	}
	if m.fleet && t.keys == 0 {
		sql += " FLEET"
	}
	return sql
}

// columns are those of the tab, with what the keys f and a add in front of the statement.
func (m *model) columns() []string {
	switch t := &tabs[m.tab]; {
	case m.fleet && t.name == "Holders":
		return slices.Insert(slices.Clone(t.columns), len(t.columns)-1, "member")
	case m.byApplication && t.name == "Queries":
		return slices.Insert(slices.Clone(t.columns), len(t.columns)-1, "application_name")
	default:
		return t.columns
	}
}

// answered takes the answer to query.
func (m *model) answered(now time.Time, tables [][]row) {
	rows := tables[1]
	if withFractions(rows); m.tab == 0 {
		rows = joinPools(rows, tables[2], tables[3], m.rows, now.Sub(m.at).Seconds())
	} else if tabs[m.tab].name == "Queries" {
		shorten(rows)
	}
	m.at, m.shards, m.rows, m.lost = now, tables[0], rows, ""
	m.arrange()
}

// failed forgets all about the process: the next answer may come from another one.
func (m *model) failed(err error) {
	m.shards, m.rows, m.visible, m.question, m.confirmed, m.lost = nil, nil, nil, "", "", err.Error()
}

func (m *model) arrange() {
	columns, filter := m.columns(), strings.ToLower(m.filter)
	m.visible = slices.DeleteFunc(slices.Clone(m.rows), func(r row) bool {
		return !slices.ContainsFunc(columns, func(c string) bool { return strings.Contains(strings.ToLower(r[c]), filter) })
	})
	slices.SortStableFunc(m.visible, func(a, b row) int { return compare(a[columns[m.sort]], b[columns[m.sort]]) })
	if m.reverse {
		slices.Reverse(m.visible)
	}
}

func (m *model) cursor() int {
	if m.chosen == "" {
		return 0
	}
	return max(slices.IndexFunc(m.visible, func(r row) bool { return tabs[m.tab].key(r) == m.chosen }), 0)
}

var moves = map[string]int{"Up": -1, "Down": 1, "PgUp": -20, "PgDn": 20, "Home": -1 << 30, "End": 1 << 30}

// press takes a character, or tcell's name of another key.
func (m *model) press(key string) {
	switch m.message = ""; {
	case key == "Ctrl+C":
		m.quit = true
	case m.question != "":
		if m.question = ""; key == "y" {
			m.confirmed = m.asked
		}
	case key == "Esc":
		m.filter, m.typing = "", false
	case moves[key] != 0 && len(m.visible) > 0:
		m.chosen = tabs[m.tab].key(m.visible[min(max(m.cursor()+moves[key], 0), len(m.visible)-1)])
		return
	case !m.typing:
		m.command(key)
	case key == "Enter":
		m.typing = false
	case key == "Backspace":
		r := []rune(m.filter)
		m.filter = string(r[:max(len(r)-1, 0)])
	case len([]rune(key)) == 1:
		m.filter += key
	}
	m.arrange()
}

func (m *model) command(key string) {
	n := len(m.columns())
	open := func(i int) {
		*m = model{address: m.address, findings: m.findings, shards: m.shards, at: m.at, confirmed: m.confirmed, tab: i, reverse: tabs[i].name == "Elections" || tabs[i].keys == 0,
			fleet: m.fleet, byApplication: m.byApplication}
	}
	switch key {
	case "q":
		m.quit = true
	case "1", "2", "3", "4", "5", "6", "7", "8":
		open(int(key[0] - '1'))
	case "f", "a":
		if t := &tabs[m.tab]; t.keys != 0 || key == "a" && t.name != "Queries" {
			m.message = "f works in Holders and Queries, a in Queries."
			return
		}
		m.fleet, m.byApplication = m.fleet != (key == "f"), m.byApplication != (key == "a")
		open(m.tab)
	case "Tab":
		open((m.tab + 1) % len(tabs))
	case "Left":
		m.left = max(m.left-1, 0)
	case "Right":
		m.left = min(m.left+1, n-1)
	case "s":
		m.sort = (m.sort + 1) % n
	case "S":
		m.sort = (m.sort + n - 1) % n
	case "r":
		m.reverse = !m.reverse
	case "/":
		m.typing = true
	case " ":
		m.frozen = !m.frozen
	case "k", "p":
		m.ask(key + " " + tabs[m.tab].name)
	}
}

// ask fixes the command now: rows may move before the answer.
func (m *model) ask(what string) {
	if len(m.visible) == 0 {
		return
	}
	r := m.visible[m.cursor()]
	database := `"` + strings.ReplaceAll(r["database"], `"`, `""`) + `"`
	switch {
	case what == "k Clients":
		m.asked, m.question = "KILL_CLIENT "+r["id"], fmt.Sprintf("End client %s (%s from %s)?", r["id"], r["user"], r["addr"])
	case what == "k Holders" && (m.fleet || r["client_id"] == ""):
		m.message = "k ends only clients of this member: it needs a row with a client, and not the fleet's view."
	case what == "k Holders":
		m.asked, m.question = "KILL_CLIENT "+r["client_id"], fmt.Sprintf("End client %s (%s from %s)?", r["client_id"], r["user"], r["addr"])
	case what == "k Pools":
		m.asked, m.question = "KILL "+database, "End ALL clients of database "+database+" and pause it?"
	case what == "p Pools" && r["paused"] == "1":
		m.asked, m.question = "RESUME "+database, "Resume database "+database+"?"
	case what == "p Pools":
		m.asked, m.question = "PAUSE "+database, "Pause database "+database+" for all its users?"
	default:
		m.message = "k works in Pools, Clients and Holders, p in Pools."
	}
}
