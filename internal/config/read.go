package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

// reader turns the bytes of one file into a Config and collects what is wrong with them.
type reader struct {
	path     string
	data     []byte
	secrets  secretSource
	set      map[string]any // keys of [fencepost] with other values than in the file
	file     map[string]any
	problems []Problem
	removals []Problem // the problems that need not stop a reload
	warnings []Problem
	advice   []Problem // the part of Config.Advice that is found while reading

	emptyFiles []Problem // for Config.emptyFiles
}

// problem notes that the value at path breaks rule. value is shown unless it is nil.
func (r *reader) problem(rule string, value any, path ...string) {
	r.problems = append(r.problems, newProblem(rule, value, path))
}

// warn notes that the value at path has an effect that hardly anybody wants.
func (r *reader) warn(rule string, value any, path ...string) {
	r.warnings = append(r.warnings, newProblem(rule, value, path))
}

// strict is problem for a rule that PgBouncer lacks: with like_pgbouncer it is a warning, so that a file that runs there runs here.
func (r *reader) strict(rule string, value any, path ...string) { r.tolerate(rule, "", value, path...) }

// tolerate is strict with a warning that goes on to say what follows from the broken rule.
func (r *reader) tolerate(rule, follows string, value any, path ...string) {
	if r.valueAt([]string{"fencepost", "like_pgbouncer"}) == true {
		r.warn(strings.TrimSuffix(rule+"; "+follows, "; "), value, path...)
	} else {
		r.problem(rule, value, path...)
	}
}

func newProblem(rule string, value any, path []string) Problem {
	p := Problem{Key: toml.Key(path).String(), Rule: rule, path: path}
	if value != nil {
		p.Value = writtenValue(value)
	}
	if strings.Contains(p.Value, "://") || strings.Contains(p.Value, "password") {
		p.Value = "" // a connection string, maybe with a password
	}
	return p
}

// sections are the tables of a file.
var sections = []string{"fencepost", "shards", "databases", "users", "fleet", "peers"}

// read decodes and validates everything. The result is meaningful only if no problem was found.
func (r *reader) read() *Config {
	c := &Config{
		Path: r.path, Fencepost: Default(),
		Shards: map[string]*Shard{}, Databases: map[string]*Database{}, Users: map[string]*User{}, Peers: map[int]*CancelPeer{},
	}
	if _, err := toml.Decode(string(r.data), &r.file); err != nil {
		r.problems = append(r.problems, syntaxProblem(r.data, err))
		return c
	}
	for _, name := range sortedKeys(r.file) {
		if !slices.Contains(sections, name) {
			r.problem(unknownSectionHint(name, r.file[name]), nil, name)
		}
	}
	if _, ok := r.file["fencepost"]; !ok && len(r.set) > 0 {
		r.file["fencepost"] = map[string]any{}
	}
	if raw, ok := r.file["fencepost"]; ok {
		if table, ok := r.table(raw, "fencepost"); ok {
			maps.Copy(table, r.set)
			r.section(&c.Fencepost, fencepostSettings, table, "fencepost")
		}
	}
	for name, table := range r.named("shards", shardSettings) {
		c.Shards[name] = DefaultShard(name)
		r.section(c.Shards[name], shardSettings, table, "shards", name)
	}
	for name, table := range r.named("databases", databaseSettings) {
		c.Databases[name] = &Database{Name: name}
		r.section(c.Databases[name], databaseSettings, table, "databases", name)
	}
	for name, table := range r.named("users", userSettings) {
		c.Users[name] = &User{Name: name}
		r.section(c.Users[name], userSettings, table, "users", name)
	}
	r.readFleet(c)
	r.readAccess(c)
	r.validate(c)
	r.warnOfFleet(c)
	return c
}

// table returns raw as a table or notes a problem. The value is not shown: it may be a connection string or a password.
func (r *reader) table(raw any, path ...string) (map[string]any, bool) {
	table, ok := raw.(map[string]any)
	if !ok {
		r.problem("must be a section: ["+toml.Key(path).String()+"]", nil, path...)
	}
	return table, ok
}

// named returns the tables below a section such as [databases], by name.
func (r *reader) named(section string, known []setting) map[string]map[string]any {
	found := map[string]map[string]any{}
	raw, ok := r.file[section]
	if !ok {
		return found
	}
	all, ok := raw.(map[string]any)
	if !ok {
		r.problem("must be sections: ["+section+".NAME]", nil, section)
		return found
	}
	for _, name := range sortedKeys(all) {
		r.joinDottedNames(all, known, []string{section, name})
	}
	for _, name := range sortedKeys(all) {
		table, isTable := all[name].(map[string]any)
		_, isSetting := settingNamed(name, known)
		switch {
		case isTable:
			found[name] = table
		case isSetting:
			r.problem("needs a section with a name: write ["+section+".NAME] above it", nil, section, name)
		default:
			r.problem("must be a section: ["+toml.Key{section, name}.String()+"], with "+mainKeys[section]+" below it", nil, section, name)
		}
	}
	return found
}

// mainKeys show what each kind of named section has at least.
var mainKeys = map[string]string{
	"shards":    `hosts = ["HOST:PORT"]`,
	"databases": `hosts = ["HOST:PORT"]`,
	"users":     `password = "..."`,
	"peers":     `addr = "HOST:PORT"`,
}

// joinDottedNames notes a problem for each section at or below path whose name has a dot and no quotes. TOML reads [users.first.last] as
// a table inside the user "first". That table is moved to its intended name in all, so that no further problems follow from the slip.
func (r *reader) joinDottedNames(all map[string]any, known []setting, path []string) {
	table, isTable := r.valueAt(path).(map[string]any)
	if !isTable {
		return
	}
	isSetting := func(key string) bool { return slices.Contains(keysOf(known), key) }
	wasEmpty := len(table) == 0
	for _, key := range slices.DeleteFunc(sortedKeys(table), isSetting) {
		r.joinDottedNames(all, known, append(slices.Clone(path), key))
	}
	last := len(path) - 1
	parent, _ := r.valueAt(path[:last]).(map[string]any)
	isDottedSection := len(path) > 2 && (wasEmpty || slices.ContainsFunc(sortedKeys(table), isSetting))
	switch {
	case isDottedSection:
		name := strings.Join(path[1:], ".")
		r.problem("a name with a dot needs quotes: write ["+toml.Key{path[0], name}.String()+"]", nil, path...)
		delete(parent, path[last])
		all[name] = table
	case len(table) == 0 && !wasEmpty: // It was only a part of such names.
		delete(parent, path[last])
	}
}

// section decodes one table into the struct that dst points to.
func (r *reader) section(dst any, known []setting, table map[string]any, path ...string) {
	into := reflect.ValueOf(dst).Elem()
	for _, key := range sortedKeys(table) {
		at := append(slices.Clone(path), key)
		s, isKnown := settingNamed(key, known)
		if !isKnown {
			r.problem(unknownSettingHint(path[0], key, known), nil, at...)
			continue
		}
		r.warnOfUnexpandedVariables(table[key], at)
		field := into.Field(s.index)
		if raw, ok := r.resolvePerProcessValue(table[key], field.Type(), at); ok {
			r.value(field, s, raw, at)
		}
	}
}

// value decodes one value into its field.
func (r *reader) value(field reflect.Value, s setting, raw any, at []string) {
	switch p := field.Addr().Interface().(type) {
	case *Secret:
		if _, text := raw.(string); !text && s.key == "secret_key" {
			r.problem("must be a string", nil, at...)
			return
		}
		if at[0] == "users" {
			if raw = r.withoutEmptyPasswords(raw, at); raw == nil {
				return
			}
		}
		secret, rule := resolveSecrets(raw, r.secrets)
		if rule != "" {
			r.problem(rule, nil, at...)
		}
		*p = secret
	case *[]Source:
		*p = sourceReader{r}.list(raw, at)
	case *[]Host:
		*p = r.hosts(raw, at)
	default:
		if rule := setValue(field, s, raw); rule != "" {
			r.problem(rule, raw, at...)
		} else if rule := formRule(s.key, formatValue(field.Interface()), field.Interface()); rule != "" {
			r.problem(rule, raw, at...)
		}
	}
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
