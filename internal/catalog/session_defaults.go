package catalog

import (
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"fencepost/internal/state"
)

// A session shows only the default that applies to it. Once ALTER ROLE … SET has overridden a value from postgresql.conf, a new connection
// cannot tell what older clients had. So each login records its values.

// defaultValuesQuery returns one row for parseDefaultValues. Its third column has the items of ALTER … SET for this login, those with
// precedence last. The fourth has the settings that may differ from their built-in defaults.
var defaultValuesQuery = `SELECT 'values', current_setting('is_superuser'),` +
	` array_to_string(ARRAY(SELECT ` + hexSQL(`item`) + ` FROM pg_db_role_setting, unnest(setconfig) AS item` +
	` WHERE setdatabase = ANY (ARRAY['0', (SELECT oid FROM pg_database WHERE datname = current_database())])` +
	` AND setrole = ANY (ARRAY['0', (SELECT ` + sessionUserOIDSQL + `)]) ORDER BY setrole <> '0', setdatabase <> '0'), ' '),` +
	` array_to_string(ARRAY(SELECT concat(name, ':', context, ':', ` + hexSQL(`reset_val`) + `, ':', ` + hexSQL(`boot_val`) + `)` +
	` FROM pg_show_all_settings() WHERE context IN ('user', 'superuser') AND (source <> 'default' OR reset_val <> boot_val)), ' ');`

// hexSQL returns an expression whose text does not depend on client_encoding.
func hexSQL(expression string) string {
	return `encode(convert_to(` + expression + `, getdatabaseencoding()), 'hex')`
}

func decodeHex(digits string) string {
	text, _ := hex.DecodeString(digits) // The server has encoded it.
	return string(text)
}

// settingsThatFollowServer are never kept for a client. Cutovers rely on default_transaction_read_only, and the others last for one
// transaction.
var settingsThatFollowServer = []string{"default_transaction_read_only", "transaction_read_only", "transaction_isolation", "transaction_deferrable"}

// listedSetting is a setting that pg_settings shows.
type listedSetting struct {
	value, builtIn string
	canBeKept      bool
}

// parseDefaultValues parses the row of defaultValuesQuery. It leaves FromPacket empty.
func parseDefaultValues(row [][]byte) *state.DefaultValues {
	listed := parseListedSettings(string(row[3]), string(row[1]) == "on")
	var altered, builtIn, configured []state.Setting
	for item := range strings.FieldsSeq(string(row[2])) {
		name, value, _ := strings.Cut(decodeHex(item), "=")
		name = strings.ToLower(name)
		setting, isListed := listed[name]
		if !isListed {
			setting = unlistedSetting(name, value)
		}
		if setting.canBeKept {
			altered = append(altered, state.Setting{Name: name, Value: setting.value})
			builtIn = append(builtIn, state.Setting{Name: name, Value: setting.builtIn})
		}
	}
	values := &state.DefaultValues{Altered: state.MakeSettings(altered), BuiltIn: state.MakeSettings(builtIn)}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		setting := listed[name]
		if _, isAltered := values.Altered.Value(name); !isAltered && setting.canBeKept && setting.value != setting.builtIn {
			configured = append(configured, state.Setting{Name: name, Value: setting.value})
		}
	}
	values.Configured = state.MakeSettings(configured)
	return values
}

func parseListedSettings(words string, isSuperuser bool) map[string]listedSetting {
	listed := map[string]listedSetting{}
	for word := range strings.FieldsSeq(words) {
		fields := strings.Split(word, ":")
		if len(fields) != 4 {
			continue
		}
		name, maySet := strings.ToLower(fields[0]), fields[1] == "user" || isSuperuser
		listed[name] = listedSetting{
			value:     decodeHex(fields[2]),
			builtIn:   decodeHex(fields[3]),
			canBeKept: maySet && !slices.Contains(settingsThatFollowServer, name),
		}
	}
	return listed
}

// unlistedSetting describes a custom setting, a setting of an extension that is not loaded yet, or the role. The role is not kept here,
// because it belongs to the LoginUserAndRole.
func unlistedSetting(name, value string) listedSetting {
	isPrivileged := slices.ContainsFunc(privilegedSettingPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	setting := listedSetting{value: value, canBeKept: strings.Contains(name, ".") && isASCII(name) && !isPrivileged}
	for _, known := range extensionDefaults {
		if known.Name == name {
			setting.builtIn = known.Value
		}
	}
	return setting
}

// DefaultsWith returns the defaults of a login whose startup packet had the given parameters. They are unknown if the server has refused to
// list them.
func (l *LoginState) DefaultsWith(params map[string]string) state.Defaults {
	if l.defaultValues == nil {
		return state.Defaults{}
	}
	var fromPacket []state.Setting
	for _, name := range slices.Sorted(maps.Keys(params)) {
		fromPacket = append(fromPacket, state.Setting{Name: strings.ToLower(name), Value: params[name]})
	}
	values := *l.defaultValues
	values.FromPacket = state.MakeSettings(fromPacket)
	return state.MakeDefaults(values)
}
