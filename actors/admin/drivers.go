package admin

import (
	"slices"
	"strings"

	"fencepost/actors/admin/show"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
)

// What drivers ask and set on their own when they connect. The console has no session state: a SET of these is taken
// without effect and SHOW answers what a console session always has, the same values as its ParameterStatus messages.
var parameters = map[string]string{
	"application_name":              "",
	"bytea_output":                  "hex",
	"client_encoding":               "UTF8",
	"client_min_messages":           "notice",
	"datestyle":                     "ISO",
	"default_transaction_isolation": "read committed",
	"default_transaction_read_only": "off",
	"extra_float_digits":            "2",
	"integer_datetimes":             "on",
	"intervalstyle":                 "postgres",
	"search_path":                   "",
	"server_encoding":               "UTF8",
	"session_authorization":         "",
	"standard_conforming_strings":   "on",
	"statement_timeout":             "0",
	"timezone":                      "UTC",
	"transaction_isolation":         "read committed",
	"transaction_read_only":         "off",
}

// parameter is the result of SHOW for one of parameters, nil for all else.
func parameter(args []token) *show.Table {
	words := make([]string, len(args))
	for i, a := range args {
		if a.kind != 'w' && a.kind != 'i' {
			return nil
		}
		words[i] = strings.ToLower(a.text)
	}
	name := strings.Join(words, " ")
	switch name {
	case "transaction isolation level":
		name = "transaction_isolation"
	case "time zone":
		name = "timezone"
	}
	value, ok := parameters[name]
	if !ok {
		return nil
	}
	return show.SingleValueTable(name, show.Text, value)
}

// set takes what drivers set, without effect, and changes Fencepost's own settings until the next RELOAD.
func set(x *execution, s statement) error {
	args := s.args()
	if len(args) > 1 && (args[0].isKeyword("session") || args[0].isKeyword("local")) && args[1].kind != '=' && !args[1].isKeyword("to") {
		args = args[1:]
	}
	if len(args) < 2 || !args[0].isName() {
		return pgerr.ConsoleSyntax(s.text)
	}
	key := strings.ToLower(args[0].text)
	switch {
	case args[0].isKeyword("characteristics"), args[0].isKeyword("transaction"), args[0].isKeyword("names"), args[0].isKeyword("time") && args[1].isKeyword("zone"):
		return ignoredSet(x)
	case args[1].kind != '=' && !args[1].isKeyword("to"), len(args) < 3:
		return pgerr.ConsoleSyntax(s.text)
	}
	if _, ok := parameters[key]; ok {
		return ignoredSet(x)
	}
	if !x.cmd.IsAdmin {
		return pgerr.ConsoleDenied()
	}
	value := ""
	for _, a := range args[2:] {
		value += a.text // 1, 2 without quotes
	}
	if key == "cancel_wait_timeout" {
		key = "cancel_ack_timeout"
	}
	if key == "verbose" { // PgBouncer's
		if key = "log_level"; value == "0" {
			value = "info"
		} else {
			value = "debug"
		}
	}
	x.logCommand("SET " + key + " = " + config.ForLog(key, value)) // Afterwards, a new log_level could hide the line.
	if err := x.ops.Set(key, value); err != nil {
		return pgerr.ConsoleError("SET failed").WithDetail(err.Error())
	}
	if x.ops.Config().Half[0] == key {
		x.notice(key + " is not in force yet: key and certificate do not match. SET the other one next")
	}
	return x.sendCommandComplete("SET")
}

func ignoredSet(x *execution) error {
	x.notice("SET ignored")
	return x.sendCommandComplete("SET")
}

// selectAlias is SELECT: a literal, which drivers and pools send to see whether a connection is alive, version(), or
// another word for SHOW.
func selectAlias(x *execution, s statement) error {
	args := s.args()
	if len(args) == 3 && args[0].isKeyword("version") && args[1].kind == '(' && args[2].kind == ')' {
		x.out = show.VersionTable(x.showRequest(x.ctx)).Encode(x.out, "SELECT 1")
		return nil
	}
	if len(args) == 1 && (args[0].kind == 's' || number(args[0])) {
		typ := show.Text
		if args[0].kind == 'w' {
			typ = show.Int4
		}
		x.out = show.SingleValueTable("?column?", typ, args[0].text).Encode(x.out, "SELECT 1")
		return nil
	}
	return showCommand(x, s)
}

// number reports whether t is an integer that fits int4.
func number(t token) bool {
	return t.kind == 'w' && len(t.text) < 10 && !slices.ContainsFunc([]byte(t.text), func(c byte) bool { return c < '0' || c > '9' })
}
