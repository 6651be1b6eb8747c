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

type line struct {
	text  string
	style tcell.Style
}

var (
	plain  = tcell.StyleDefault
	strong = plain.Bold(true)
)

const (
	keys      = "s sort  r reverse  / filter  space freeze  p pause/resume  k kill  q quit"
	usageHelp = "f fleet  a by application  s sort  / filter  space freeze  k kill  q quit"
	maxColumn = 29
)

// lines is the whole screen.
func (m *model) lines(width, height int) []line {
	title, names := "Fencepost "+m.address, ""
	if !m.at.IsZero() {
		title += fmt.Sprintf("  %s  %d of %d rows", m.at.Format(time.TimeOnly), len(m.visible), len(m.rows))
	}
	if m.fleet && tabs[m.tab].keys == 0 {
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
	all := append(m.worstFinding(width, height/3), line{title, strong}, m.summary(), line{names, plain}, line{m.remarks, plain.Foreground(color.Olive)})
	return append(append(all, m.table(max(height-len(all)-2, 1))...), m.footer())
}

// summary has the shards in one line, those with a finding first.
func (m *model) summary() line {
	if m.lost != "" {
		return line{"No answer, trying again: " + m.lost, strong.Foreground(color.Red)}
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
	return line{first + rest, plain}
}

func (m *model) footer() line {
	switch {
	case m.question != "":
		return line{m.question + " y/N", strong.Reverse(true)}
	case m.typing:
		return line{"Filter: " + m.filter + "_", strong}
	case m.message != "":
		return line{m.message, strong}
	case m.filter != "":
		return line{"Filter: " + m.filter + " (Esc clears it)", plain}
	case tabs[m.tab].keys == 0:
		return line{usageHelp, plain}
	}
	return line{keys, plain}
}

// table is the heading and room lines, scrolled so that the cursor is among them.
func (m *model) table(room int) []line {
	cursor, columns := m.cursor(), m.columns()
	m.top = min(max(m.top, cursor-room+1), cursor)
	heading := row{}
	for _, c := range columns {
		heading[c] = c
	}
	heading[columns[m.sort]] += map[bool]string{false: "↑", true: "↓"}[m.reverse]
	rows, lines := append([]row{heading}, m.visible[m.top:min(m.top+room, len(m.visible))]...), make([]line, room+1)
	for _, c := range columns[m.left:] {
		width, format := 0, "%*.*s "
		for i, r := range rows {
			if width = max(width, utf8.RuneCountInString(r[c])); i > 0 && number(r[c]) == 0 && strings.Trim(r[c], "0.") != "" {
				format = "%-*.*s "
			}
		}
		if c != columns[len(columns)-1] {
			width = min(width, maxColumn)
		}
		for i, r := range rows {
			lines[i].text += fmt.Sprintf(format, width, width, r[c])
		}
	}
	for i, r := range rows {
		isHeading := i == 0
		lines[i].style = plain.Bold(isHeading || standsOut(r)).Reverse(i == cursor-m.top+1)
	}
	return lines
}

// standsOut reports whether a row is bold, to be found in a long table. It gets no colour, because only a finding says that something is wrong.
func standsOut(r row) bool {
	waits := number(r["cl_waiting"]) > 0 || r["paused"] == "1" || r["state"] == "waiting"
	isInTrouble := r["state"] == "dead" || r["role"] == "writable"
	holdsIdly := r["held_ms"] != "" && r["state"] != "active"
	return waits || isInTrouble || holdsIdly
}
