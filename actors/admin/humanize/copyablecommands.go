package humanize

import (
	"regexp"
	"strings"
)

// commandPattern matches the commands and settings that an operator may want to copy from a piece of advice.
var commandPattern = regexp.MustCompile(strings.Join([]string{
	`ACKNOWLEDGE [^;]+;`,
	`(ACCEPT|FORGET) \S+;`,
	`KILL_CLIENT \d+;?`,
	`RELOAD;`,
	`(RESUME|ENABLE)( [^\s";]+| ("[^"]*")+)?( FLEET)?;`,
	`SET quick_pool_size = \d+;`,
	`SHOW [A-Z]+\b`,
	`SELECT pg_\w+\(\d*\);?`,
	`ALTER SYSTEM RESET \w+;`,
	`SELECT \* FROM pg_stat_activity WHERE pid = \d+`,
	`SELECT application_name, [^;]+;`,
	`pg_waldump( -\w \S+)+`,
	`fencepost console( -d '[^']+')? "[^"]+"`,
	`fencepost (explain|top)`,
	`\w+ = ("\w+"|off)`,
}, "|"))

// FindCommandSpans returns the start and the end of each command in a text.
func FindCommandSpans(text string) [][]int { return commandPattern.FindAllStringIndex(text, -1) }

// WrapKeepingCommands is like WrapLines, but keeps each command on one line. The text must have been passed through ReplaceUnprintableWithSpaces.
func WrapKeepingCommands(text string, width int) []string {
	const glue = "\x00" // ReplaceUnprintableWithSpaces leaves no NUL in the text.
	glued := commandPattern.ReplaceAllStringFunc(text, func(c string) string { return strings.ReplaceAll(c, " ", glue) })
	lines := WrapLines(glued, width)
	for i := range lines {
		lines[i] = strings.ReplaceAll(lines[i], glue, " ")
	}
	return lines
}
