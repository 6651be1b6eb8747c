package prose

import (
	"regexp"
	"strings"
)

// command matches what an operator may want to copy from a piece of advice.
var command = regexp.MustCompile(strings.Join([]string{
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

// Commands returns the start and the end of each command in a text.
func Commands(text string) [][]int { return command.FindAllStringIndex(text, -1) }

// WrapAdvice is Wrap for a Printable text, and keeps each command on one line.
func WrapAdvice(text string, width int) []string {
	const glue = "\x00" // Printable leaves none in the text.
	glued := command.ReplaceAllStringFunc(text, func(c string) string { return strings.ReplaceAll(c, " ", glue) })
	lines := Wrap(glued, width)
	for i := range lines {
		lines[i] = strings.ReplaceAll(lines[i], glue, " ")
	}
	return lines
}
