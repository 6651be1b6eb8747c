package top

import (
	"context"

	"github.com/gdamore/tcell/v3"
	"github.com/gdamore/tcell/v3/color"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/humanize"
)

var styleOfSeverity = map[diagnosis.Severity]tcell.Style{
	diagnosis.SeverityOK:       plainStyle.Foreground(color.Green),
	diagnosis.SeverityNotice:   boldStyle,
	diagnosis.SeverityWarning:  boldStyle.Foreground(color.Olive),
	diagnosis.SeverityCritical: boldStyle.Foreground(color.Red).Reverse(true),
}

// fetchFindings returns the rows of SHOW FINDINGS.
func (c *ConsoleClient) fetchFindings(ctx context.Context) ([]row, error) {
	tables, err := c.queryWithReconnect(ctx, "SHOW FINDINGS")
	if err != nil {
		return nil, err
	}
	return tables[0], nil
}

// renderWorstFinding returns the top of the screen: the headline of the worst finding and its first step, in about maxLines lines.
func (m *model) renderWorstFinding(width, maxLines int) (lines []styledLine) {
	if len(m.findings) == 0 {
		return nil
	}
	worst := m.findings[0]
	for _, text := range humanize.WrapLines(humanize.ReplaceUnprintableWithSpaces(worst["headline"]), width) {
		lines = append(lines, styledLine{text, styleOfSeverity[diagnosis.Severity(worst["severity"])]})
	}
	if worst["first_step"] == "" {
		return lines
	}
	// A step is shown whole or not at all, because its end may be a warning.
	if step := humanize.WrapKeepingCommands(humanize.ReplaceUnprintableWithSpaces(worst["first_step"]), width); len(lines)+len(step) < maxLines {
		for _, text := range step {
			lines = append(lines, styledLine{text, plainStyle})
		}
	}
	more := "Run fencepost explain for all steps"
	others := 0
	for _, f := range m.findings[1:] {
		if diagnosis.Severity(f["severity"]) != diagnosis.SeverityNotice {
			others++
		}
	}
	if others > 0 {
		more += ", and for " + humanize.CountWithNoun(others, "more problem")
	}
	return append(lines, styledLine{more + ".", plainStyle.Dim(true)})
}
