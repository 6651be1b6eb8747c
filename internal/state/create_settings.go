package state

// CreateSettingsSQL returns a query that creates the named custom settings without a value, unless they exist.
func CreateSettingsSQL(names []string) string {
	return `SELECT pg_catalog.set_config(name, NULL, true) FROM pg_catalog.unnest(ARRAY[` + quoteLiteralList(names) + `]) AS name` +
		` WHERE pg_catalog.current_setting(name, true) IS NULL`
}
