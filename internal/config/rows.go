package config

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Row is one line of SHOW CONFIG.
type Row struct {
	Key, Value, Default string
	Changeable          bool // by a reload
}

// Rows returns the settings of [fencepost] in alphabetical order. Durations carry their unit, lists are separated by
// commas, booleans are true and false. With like_pgbouncer both are bare numbers, which exporters expect.
func (c *Config) Rows() []Row {
	def := Default()
	values, defaults := reflect.ValueOf(&c.Fencepost).Elem(), reflect.ValueOf(&def).Elem()
	rows := make([]Row, 0, len(fencepostSettings)+1)
	format := func(_ string, v any) string { return formatValue(v) }
	if c.Fencepost.LikePgBouncer {
		format = bareValue
		rows = append(rows, Row{Key: "conffile", Value: c.Path})
	}
	for _, s := range fencepostSettings {
		rows = append(rows, Row{
			Key:        s.key,
			Value:      format(s.key, values.Field(s.index).Interface()),
			Default:    format(s.key, defaults.Field(s.index).Interface()),
			Changeable: s.reloadable,
		})
		if r := &rows[len(rows)-1]; hasBindPassword(s.key, r.Value) { // stats_users read this too
			r.Value = NewSecret(r.Value).String()
		}
	}
	slices.SortFunc(rows, func(a, b Row) int { return cmp.Compare(a.Key, b.Key) })
	return rows
}

func hasBindPassword(key, value string) bool {
	return key == "auth_ldap_options" && strings.Contains(strings.ToLower(value), "passw")
}

// ForLog returns a value that somebody gives a setting of [fencepost], or a placeholder if it may be a secret. An unknown key may be
// the misspelt one of a password.
func ForLog(key, value string) string {
	i := slices.IndexFunc(fencepostSettings, func(s setting) bool { return s.key == key })
	mayBeSecret := i < 0 || reflect.TypeFor[Fencepost]().Field(fencepostSettings[i].index).Type == reflect.TypeFor[Secret]()
	if mayBeSecret || hasBindPassword(key, value) {
		return NewSecret(value).String()
	}
	return value
}

// bareValue writes a value as a pgbouncer.ini has it.
func bareValue(key string, value any) string {
	switch v := value.(type) {
	case bool:
		if v {
			return "1"
		}
		return "0"
	case time.Duration:
		if key == "tcp_user_timeout" {
			return strconv.FormatInt(v.Milliseconds(), 10)
		}
		return strconv.FormatFloat(v.Seconds(), 'f', -1, 64)
	}
	return formatValue(value)
}
