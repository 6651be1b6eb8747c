package figures

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// Table is a table of a report. It can be written for a terminal or as Markdown.
type Table struct {
	Head []string
	Rows [][]string
	// FirstNumber is the index of the first column of numbers. That column and those after it are aligned to the right.
	// With 0 all columns are aligned to the left.
	FirstNumber int
}

// Add appends a row. Each cell is formatted by fmt.Sprint.
func (t *Table) Add(cells ...any) {
	row := make([]string, len(cells))
	for i, cell := range cells {
		row[i] = fmt.Sprint(cell)
	}
	t.Rows = append(t.Rows, row)
}

func (t Table) isNumber(column int) bool { return t.FirstNumber > 0 && column >= t.FirstNumber }

// Text writes the table for a terminal, with two spaces between columns. Each line begins with indent.
func (t Table) Text(indent string) string {
	rows := append([][]string{t.Head}, t.Rows...)
	widths := map[int]int{}
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			if t.isNumber(i) {
				cell = fmt.Sprintf("%*s", widths[i], cell)
			}
			cells[i] = cell
		}
		fmt.Fprintln(w, indent+strings.Join(cells, "\t"))
	}
	_ = w.Flush() // writing into memory does not fail
	return text.String()
}

// Markdown writes the table as Markdown. Line breaks and vertical bars in a cell are replaced, and short rows are filled up.
func (t Table) Markdown() string {
	var text strings.Builder
	oneLine := strings.NewReplacer("|", "/", "\n", " ")
	writeRow := func(row []string) {
		cells := make([]string, max(len(t.Head), len(row)))
		for i, cell := range row {
			cells[i] = oneLine.Replace(cell)
		}
		text.WriteString("| " + strings.Join(cells, " | ") + " |\n")
	}
	writeRow(t.Head)
	for i := range t.Head {
		if t.isNumber(i) {
			text.WriteString("|--:")
		} else {
			text.WriteString("|---")
		}
	}
	text.WriteString("|\n")
	for _, row := range t.Rows {
		writeRow(row)
	}
	return text.String()
}
