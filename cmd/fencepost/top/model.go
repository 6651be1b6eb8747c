package top

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// model is the state that the screen shows. Key presses and the console's answers change it. It does no I/O.
type model struct {
	address            string
	tab                int
	rowsFetchedAt      time.Time
	findings           []row // of SHOW FINDINGS
	shards             []row
	rows               []row
	visible            []row  // filtered and sorted
	selectedRowKey     string // identifies the row under the cursor, so that the cursor follows the row when it moves
	firstVisibleRow    int    // the first row on the screen
	firstVisibleColumn int    // the first column on the screen

	sortColumn             int
	reverse                bool
	filter                 string
	isTypingFilter, frozen bool
	quit                   bool

	showsFleet, byApplication bool   // toggled by the keys f and a, for the tabs Holders and Queries
	notices                   string // the notices that the console sent with rows

	confirmPrompt, pendingCommand string // the question on the screen, and the command that a yes confirms
	confirmedCommand              string // a command that is to be sent
	message, connectionError      string
}

func (m *model) refreshSQL() string {
	t := &tabs[m.tab]
	sql := "SHOW SHARDS; SHOW " + t.showArgument
	if m.byApplication && t.name == "Queries" {
		sql += " BY APPLICATION"
	}
	if m.showsFleet && t.keyColumnCount == 0 {
		sql += " FLEET"
	}
	return sql
}

// columns returns the current tab's columns. The keys f and a add a column before the last one, which has the query text.
func (m *model) columns() []string {
	switch t := &tabs[m.tab]; {
	case m.showsFleet && t.name == "Holders":
		return slices.Insert(slices.Clone(t.columns), len(t.columns)-1, "member")
	case m.byApplication && t.name == "Queries":
		return slices.Insert(slices.Clone(t.columns), len(t.columns)-1, "application_name")
	default:
		return t.columns
	}
}

// applyResults stores the results of the statements of refreshSQL.
func (m *model) applyResults(now time.Time, tables [][]row) {
	rows := tables[1]
	mergeWaitMicroseconds(rows)
	if m.tab == 0 {
		rows = addPoolStats(rows, tables[2], tables[3], m.rows, now.Sub(m.rowsFetchedAt).Seconds())
	} else if tabs[m.tab].name == "Queries" {
		compactQueryColumns(rows)
	}
	m.rowsFetchedAt = now
	m.shards = tables[0]
	m.rows = rows
	m.connectionError = ""
	m.filterAndSort()
}

// clearAfterError records err, and forgets the process's rows and any pending command, because the next answer may come from another
// process.
func (m *model) clearAfterError(err error) {
	m.shards = nil
	m.rows = nil
	m.visible = nil
	m.confirmPrompt = ""
	m.confirmedCommand = ""
	m.connectionError = err.Error()
}

func (m *model) filterAndSort() {
	columns, filter := m.columns(), strings.ToLower(m.filter)
	m.visible = slices.DeleteFunc(slices.Clone(m.rows), func(r row) bool {
		return !slices.ContainsFunc(columns, func(c string) bool { return strings.Contains(strings.ToLower(r[c]), filter) })
	})
	slices.SortStableFunc(m.visible, func(a, b row) int { return compareCells(a[columns[m.sortColumn]], b[columns[m.sortColumn]]) })
	if m.reverse {
		slices.Reverse(m.visible)
	}
}

func (m *model) cursorIndex() int {
	if m.selectedRowKey == "" {
		return 0
	}
	return max(slices.IndexFunc(m.visible, func(r row) bool { return tabs[m.tab].rowKey(r) == m.selectedRowKey }), 0)
}

var cursorMovesByKey = map[string]int{"Up": -1, "Down": 1, "PgUp": -20, "PgDn": 20, "Home": -1 << 30, "End": 1 << 30}

// handleKey handles a key press. key is a character, or tcell's name for a special key.
func (m *model) handleKey(key string) {
	m.message = ""
	switch {
	case key == "Ctrl+C":
		m.quit = true
	case m.confirmPrompt != "":
		m.confirmPrompt = ""
		if key == "y" {
			m.confirmedCommand = m.pendingCommand
		}
	case key == "Esc":
		m.filter = ""
		m.isTypingFilter = false
	case cursorMovesByKey[key] != 0 && len(m.visible) > 0:
		m.selectedRowKey = tabs[m.tab].rowKey(m.visible[min(max(m.cursorIndex()+cursorMovesByKey[key], 0), len(m.visible)-1)])
		return
	case !m.isTypingFilter:
		m.handleCommandKey(key)
	case key == "Enter":
		m.isTypingFilter = false
	case key == "Backspace":
		r := []rune(m.filter)
		m.filter = string(r[:max(len(r)-1, 0)])
	case len([]rune(key)) == 1:
		m.filter += key
	}
	m.filterAndSort()
}

func (m *model) handleCommandKey(key string) {
	n := len(m.columns())
	open := func(i int) {
		*m = model{
			address:          m.address,
			findings:         m.findings,
			shards:           m.shards,
			rowsFetchedAt:    m.rowsFetchedAt,
			confirmedCommand: m.confirmedCommand,
			tab:              i,
			reverse:          tabs[i].name == "Elections" || tabs[i].keyColumnCount == 0,
			showsFleet:       m.showsFleet,
			byApplication:    m.byApplication,
		}
	}
	switch key {
	case "q":
		m.quit = true
	case "1", "2", "3", "4", "5", "6", "7", "8":
		open(int(key[0] - '1'))
	case "f", "a":
		if t := &tabs[m.tab]; t.keyColumnCount != 0 || key == "a" && t.name != "Queries" {
			m.message = "f works in Holders and Queries, a in Queries."
			return
		}
		m.showsFleet = m.showsFleet != (key == "f")
		m.byApplication = m.byApplication != (key == "a")
		open(m.tab)
	case "Tab":
		open((m.tab + 1) % len(tabs))
	case "Left":
		m.firstVisibleColumn = max(m.firstVisibleColumn-1, 0)
	case "Right":
		m.firstVisibleColumn = min(m.firstVisibleColumn+1, n-1)
	case "s":
		m.sortColumn = (m.sortColumn + 1) % n
	case "S":
		m.sortColumn = (m.sortColumn + n - 1) % n
	case "r":
		m.reverse = !m.reverse
	case "/":
		m.isTypingFilter = true
	case " ":
		m.frozen = !m.frozen
	case "k", "p":
		m.promptForCommand(key + " " + tabs[m.tab].name)
	}
}

// promptForCommand asks the user to confirm a command for the selected row. It builds the command now, because rows may move before the
// user answers. keyAndTab is the key and the name of the tab, such as "k Clients".
func (m *model) promptForCommand(keyAndTab string) {
	if len(m.visible) == 0 {
		return
	}
	r := m.visible[m.cursorIndex()]
	database := `"` + strings.ReplaceAll(r["database"], `"`, `""`) + `"`
	switch {
	case keyAndTab == "k Clients":
		m.pendingCommand = "KILL_CLIENT " + r["id"]
		m.confirmPrompt = fmt.Sprintf("End client %s (%s from %s)?", r["id"], r["user"], r["addr"])
	case keyAndTab == "k Holders" && (m.showsFleet || r["client_id"] == ""):
		m.message = "k ends only clients of this member: it needs a row with a client, and not the fleet's view."
	case keyAndTab == "k Holders":
		m.pendingCommand = "KILL_CLIENT " + r["client_id"]
		m.confirmPrompt = fmt.Sprintf("End client %s (%s from %s)?", r["client_id"], r["user"], r["addr"])
	case keyAndTab == "k Pools":
		m.pendingCommand = "KILL " + database
		m.confirmPrompt = "End ALL clients of database " + database + " and pause it?"
	case keyAndTab == "p Pools" && r["paused"] == "1":
		m.pendingCommand = "RESUME " + database
		m.confirmPrompt = "Resume database " + database + "?"
	case keyAndTab == "p Pools":
		m.pendingCommand = "PAUSE " + database
		m.confirmPrompt = "Pause database " + database + " for all its users?"
	default:
		m.message = "k works in Pools, Clients and Holders, p in Pools."
	}
}
