package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gdamore/tcell/v3"
	"github.com/gdamore/tcell/v3/color"
)

type styledLine struct {
	text  string
	style tcell.Style
}

var (
	plainStyle = tcell.StyleDefault
	boldStyle  = plainStyle.Bold(true)
)

const (
	defaultKeyHelp  = "s sort  r reverse  / filter  space freeze  p pause/resume  k kill  q quit"
	fleetTabKeyHelp = "f fleet  a by application  s sort  / filter  space freeze  k kill  q quit"
	maxColumnWidth  = 29
)

// renderScreen returns all lines of the screen.
func (m *model) renderScreen(width, height int) []styledLine {
	title, names := "Fencepost "+m.address, ""
	if !m.rowsFetchedAt.IsZero() {
		title += fmt.Sprintf("  %s  %d of %d rows", m.rowsFetchedAt.Format(time.TimeOnly), len(m.visible), len(m.rows))
	}
	if m.showsFleet && tabs[m.tab].keyColumnCount == 0 {
		title += "  WHOLE FLEET"
	}
	if m.frozen {
		title += "  FROZEN"
	}
	for i, t := range tabs {
		if i == m.tab {
			names += fmt.Sprintf("[%d %s] ", i+1, t.name)
		} else {
			names += fmt.Sprintf("%d %s ", i+1, t.name)
		}
	}
	all := append(m.renderWorstFinding(width, height/3), styledLine{title, boldStyle}, m.renderShardSummary(), styledLine{names, plainStyle}, styledLine{m.notices, plainStyle.Foreground(color.Olive)})
	return append(append(all, m.renderTable(max(height-len(all)-2, 1))...), m.renderFooter())
}

// renderShardSummary returns one line that summarizes the shards. Shards with a finding come first.
func (m *model) renderShardSummary() styledLine {
	if m.connectionError != "" {
		return styledLine{"No answer, trying again: " + m.connectionError, boldStyle.Foreground(color.Red)}
	}
	var first, rest string
	if len(m.findings) > 0 && m.findings[0]["answered_by"] != "" {
		first = "This member (" + m.findings[0]["answered_by"] + ") sees "
	}
	for _, s := range m.shards {
		text := fmt.Sprintf("%s: %s, primary %s, %s waiting   ", s["name"], cmp.Or(s["state"], "no answer"), cmp.Or(s["elected"], "none"), cmp.Or(s["waiting"], "?"))
		if slices.ContainsFunc(m.findings, func(f row) bool { return f["shard"] == s["name"] }) {
			first += text
		} else {
			rest += text
		}
	}
	return styledLine{first + rest, plainStyle}
}

func (m *model) renderFooter() styledLine {
	switch {
	case m.confirmPrompt != "":
		return styledLine{m.confirmPrompt + " y/N", boldStyle.Reverse(true)}
	case m.isTypingFilter:
		return styledLine{"Filter: " + m.filter + "_", boldStyle}
	case m.message != "":
		return styledLine{m.message, boldStyle}
	case m.filter != "":
		return styledLine{"Filter: " + m.filter + " (Esc clears it)", plainStyle}
	case tabs[m.tab].keyColumnCount == 0:
		return styledLine{fleetTabKeyHelp, plainStyle}
	}
	return styledLine{defaultKeyHelp, plainStyle}
}

// renderTable returns the heading and maxRows further lines. It scrolls the rows so that the cursor is visible.
func (m *model) renderTable(maxRows int) []styledLine {
	cursor, columns := m.cursorIndex(), m.columns()
	m.firstVisibleRow = min(max(m.firstVisibleRow, cursor-maxRows+1), cursor)
	heading := row{}
	for _, c := range columns {
		heading[c] = c
	}
	heading[columns[m.sortColumn]] += map[bool]string{false: "↑", true: "↓"}[m.reverse]
	rows, lines := append([]row{heading}, m.visible[m.firstVisibleRow:min(m.firstVisibleRow+maxRows, len(m.visible))]...), make([]styledLine, maxRows+1)
	for _, c := range columns[m.firstVisibleColumn:] {
		width, format := 0, "%*.*s "
		for i, r := range rows {
			width = max(width, utf8.RuneCountInString(r[c]))
			if i > 0 && parseNumberOrZero(r[c]) == 0 && strings.Trim(r[c], "0.") != "" {
				format = "%-*.*s "
			}
		}
		if c != columns[len(columns)-1] {
			width = min(width, maxColumnWidth)
		}
		for i, r := range rows {
			lines[i].text += fmt.Sprintf(format, width, width, r[c])
		}
	}
	for i, r := range rows {
		isHeading := i == 0
		lines[i].style = plainStyle.Bold(isHeading || shouldHighlightRow(r)).Reverse(i == cursor-m.firstVisibleRow+1)
	}
	return lines
}

// shouldHighlightRow reports whether a row is shown in bold, so that it stands out in a long table. Rows get no colour, because only a
// finding says that something is wrong.
func shouldHighlightRow(r row) bool {
	waits := parseNumberOrZero(r["cl_waiting"]) > 0 || r["paused"] == "1" || r["state"] == "waiting"
	isInTrouble := r["state"] == "dead" || r["role"] == "writable"
	holdsIdly := r["held_ms"] != "" && r["state"] != "active"
	return waits || isInTrouble || holdsIdly
}
