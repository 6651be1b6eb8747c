package figures

import "testing"

func TestTable(t *testing.T) {
	table := Table{Head: []string{"event", "writes"}, FirstNumber: 1}
	table.Add("a|b", 7)
	table.Add("switchover", 1200)
	const text = "" +
		"  event       writes\n" +
		"  a|b              7\n" +
		"  switchover    1200\n"
	if got := table.Text("  "); got != text {
		t.Errorf("got\n%swant\n%s", got, text)
	}
	table.Add("short")
	const markdown = "| event | writes |\n|---|--:|\n| a/b | 7 |\n| switchover | 1200 |\n| short |  |\n"
	if got := table.Markdown(); got != markdown {
		t.Errorf("got\n%swant\n%s", got, markdown)
	}
}
