package twins

// accepted is all that may differ between the twins, each by words of the list in docs/drivers.md, and how it is allowed.
var accepted = []struct{ listed, how string }{
	{"may also behave as if it had prepared after it", "a reading, which the direct run has to bear out"},
	{"need not make a statement see objects", "a reading of an earlier moment is made under the settings of the Bind"},
	{"Literals follow the present settings", "the same"},
	{"In a failed block", "the reading of that moment is the error of a Parse"},
	{"without its ParameterDescription", "the same"},
	{"may read as `''` instead of NULL", "scripts read such a setting by tenant"},
	{"reads as `a, b`", "startups spell their lists so"},
	{"Inside of a function `RESET`", "no script does it"},
	{"Later they fail with 55000", "scripts read a number in the statement that draws it, or one that nobody has drawn"},
	{"for one `catalog_interval`", "DDL of code that touches the session passes Fencepost"},
	{"may miss commits made since it began", "the standby catches up before a client goes on with its block behind the steps of others"},
	{"cannot read unlogged tables", "scripts with such blocks have no such objects"},
	{"The process number", "BackendKeyData is not compared, and no script asks for pg_backend_pid()"},
	{"`pg_prepared_statements`", "no script reads it"},
	{"closes its socket without Terminate", "only Terminate follows a client's last messages"},
	{"behind a Terminate", "answers to last messages are compared only if a Sync or Query ends them"},
}

// tenant reads a setting that no extension declares.
const tenant = `nullif(current_setting('app.tenant', true), '')`
