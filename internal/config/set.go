package config

import (
	"errors"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Set returns these settings with another value of one in [fencepost], by the same rules as in the file, until they are loaded anew. text is as
// in the file, without quotes, or as PgBouncer writes it: seconds without a unit, 0 and 1, a list with commas. The error is a *Problems.
func (c *Config) Set(key, text string) (*Config, error) {
	i := slices.IndexFunc(fencepostSettings, func(s setting) bool { return s.key == key })
	refuse := func(rule string) (*Config, error) {
		return nil, &Problems{Path: c.Path, List: []Problem{newProblem(rule, nil, []string{"fencepost", key})}}
	}
	if i < 0 {
		return refuse(unknownSettingHint("fencepost", key, fencepostSettings))
	}
	if !fencepostSettings[i].reloadable {
		return refuse("a change needs a restart")
	}
	if key == "admin_http_password" {
		return refuse("is a secret: change it in the file and RELOAD")
	}
	set := maps.Clone(c.origin.set)
	if set == nil {
		set = map[string]any{}
	}
	if _, err := strconv.Atoi(text); err == nil && key == "tcp_user_timeout" {
		text += "ms"
	}
	set[key] = asWritten(reflect.TypeFor[Fencepost]().Field(fencepostSettings[i].index).Type, text)
	if half := c.Half[0]; half != "" && partner(half) == key {
		set[half] = c.Half[1]
	}
	next, err := c.reconcileReloaded(origin{set, c.origin.made}.parse(c.Path, []byte(c.source.Reveal()), osSecrets{dir: filepath.Dir(c.Path)}))
	if all, ok := errors.AsType[*Problems](err); ok {
		ofPair := len(all.List) == 1 && slices.Contains([]string{"fencepost." + key, "fencepost." + partner(key)}, all.List[0].Key)
		if ofPair && partner(key) != key && c.Half[0] != partner(key) && stamp(text) != "" {
			same := *c
			same.Half = [2]string{key, text}
			return &same, nil
		}
		for i := range all.List {
			if slices.Equal(all.List[i].path, []string{"fencepost", key}) {
				all.List[i].Line, all.List[i].At = 0, "" // the file has another value, or none
			}
		}
	}
	return next, err
}

// asWritten is a text as TOML would have it for a setting of that type; the text itself where it does not fit, for the rules to refuse.
func asWritten(of reflect.Type, text string) any {
	switch of {
	case reflect.TypeFor[bool]():
		if b, ok := parseBoolWord(text); ok {
			return b
		}
	case reflect.TypeFor[int]():
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
	case reflect.TypeFor[time.Duration]():
		if _, err := strconv.ParseFloat(text, 64); err == nil {
			return text + "s"
		}
	case reflect.TypeFor[[]string]():
		list := []any{}
		for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
			list = append(list, word)
		}
		return list
	}
	return text
}

// partner is the setting of a key's certificate, or of a certificate's key; any other one as it is.
var partner = strings.NewReplacer("_key_file", "_cert_file", "_cert_file", "_key_file").Replace
