package top

import (
	"context"

	"github.com/gdamore/tcell/v3"
	"github.com/gdamore/tcell/v3/color"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/prose"
)

var styleOfSeverity = map[diagnosis.Severity]tcell.Style{
	diagnosis.OK:       plain.Foreground(color.Green),
	diagnosis.Notice:   strong,
	diagnosis.Warning:  strong.Foreground(color.Olive),
	diagnosis.Critical: strong.Foreground(color.Red).Reverse(true),
}

// findings returns the rows of SHOW FINDINGS. Version 0.4.0 refuses that command, but its explanations begin with its worst finding.
func (c *Console) findings(ctx context.Context) ([]row, error) {
	tables, err := c.show(ctx, "SHOW FINDINGS")
	switch {
	case err == nil:
		return tables[0], nil
	case c.conn.IsClosed():
		return nil, err
	}
	tables, err = c.show(ctx, "SHOW EXPLANATIONS")
	if err != nil || len(tables[0]) == 0 || tables[0][0]["topic"] != "What is wrong" {
		return nil, err
	}
	return []row{{"severity": string(diagnosis.Warning), "headline": tables[0][0]["text"] + " Run fencepost explain."}}, nil
}

// worstFinding is the top of the screen: the headline and the first step, in about room lines.
func (m *model) worstFinding(width, room int) (lines []line) {
	if len(m.findings) == 0 {
		return nil
	}
	worst := m.findings[0]
	for _, text := range prose.Wrap(prose.Printable(worst["headline"]), width) {
		lines = append(lines, line{text, styleOfSeverity[diagnosis.Severity(worst["severity"])]})
	}
	if worst["first_step"] == "" {
		return lines
	}
	// A step is shown whole or not at all, because its end may be a warning.
	if step := prose.WrapAdvice(prose.Printable(worst["first_step"]), width); len(lines)+len(step) < room {
		for _, text := range step {
			lines = append(lines, line{text, plain})
		}
	}
	more := "Run fencepost explain for all steps"
	others := 0
	for _, f := range m.findings[1:] {
		if diagnosis.Severity(f["severity"]) != diagnosis.Notice {
			others++
		}
	}
	if others > 0 {
		more += ", and for " + prose.Count(others, "more problem")
	}
	return append(lines, line{more + ".", plain.Dim(true)})
}
