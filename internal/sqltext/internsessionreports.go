package sqltext

import "slices"

// SessionReportInterner lets texts that call the same functions share one SessionReport, instead of allocating one each. The zero value is ready to
// use. Only one goroutine may use it at a time.
type SessionReportInterner struct {
	names     map[string]string
	reports   map[string]*SessionReport // keyed by Effects, UserFunctions and the custom settings
	functions []string
	key       []byte
}

// maxCacheEntries bounds each map of a SessionReportInterner, and maxCacheKeyBytes bounds the length of a key. Clients can make up any number of
// names, so a full map is emptied.
const maxCacheEntries, maxCacheKeyBytes = 1024, 512

// Analyze is like the function Analyze, but uses the cache. Once the cache is warm, it allocates only for a SessionReport that has more
// than Effects, UserFunctions, SettingsRead, SettingsTested and SettingsCreated.
func (m *SessionReportInterner) Analyze(text []byte) Facts { return analyze(text, nil, m) }

// recordFunction adds the function that t names to UserFunctions.
func (r *analyzer) recordFunction(t Token) {
	m := r.cache
	if m == nil {
		r.UserFunctions = AppendUniqueNameUpToLimit(r.UserFunctions, r.Identifier(t))
		return
	}
	var b NameBuffer
	written := r.NormalizeName(&b, t)
	name, known := m.names[string(written)]
	if !known {
		name = string(written)
		putBounded(&m.names, name, name)
	}
	if r.UserFunctions == nil {
		r.UserFunctions = m.functions[:0]
	}
	r.UserFunctions = AppendUniqueNameUpToLimit(r.UserFunctions, name)
	m.functions = r.UserFunctions
}

// findSettingReads sets SettingsRead and SettingsTested in r. m may be nil.
func (m *SessionReportInterner) findSettingReads(r *SessionReport, text []byte) {
	r.SettingsRead = m.settingsIn(text, AppendSettingsRead)
	if r.SettingsRead != "" {
		r.SettingsTested = m.settingsIn(text, AppendSettingsTested)
	}
}

// settingsIn returns the words that a function such as AppendSettingsRead finds in text. m may be nil.
func (m *SessionReportInterner) settingsIn(text []byte, appendWords func(dst, text []byte) []byte) string {
	if m == nil {
		return string(appendWords(nil, text))
	}
	m.key = appendWords(m.key[:0], text)
	if len(m.key) == 0 || len(m.key) > maxCacheKeyBytes {
		return string(m.key)
	}
	words, known := m.names[string(m.key)]
	if !known {
		words = string(m.key)
		putBounded(&m.names, words, words)
	}
	return words
}

// intern returns a SessionReport that equals r and shares no memory with the next analysis. The result may come from the cache. m may be
// nil.
func (m *SessionReportInterner) intern(r *SessionReport) *SessionReport {
	if m == nil {
		return new(*r)
	}
	m.key = append(m.key[:0], byte(r.Effects), byte(r.Effects>>8), byte(r.Effects>>16))
	for _, name := range r.UserFunctions {
		m.key = append(append(m.key, name...), 0)
	}
	for _, names := range [...]string{r.SettingsRead, r.SettingsTested, r.SettingsCreated} {
		m.key = append(append(m.key, names...), ';')
	}
	details := len(r.SettingNames) + len(r.ResetNames) + len(r.SettingNameParams) + len(r.LocalSettingParams) + len(r.SettingValueParams) + len(r.DeallocatedNames) + len(r.ExecutedName) + len(r.LoadedLibrary) + len(r.ListenCommands) + len(r.DDLTargets)
	shared := !r.SignalsBackend && len(m.key) <= maxCacheKeyBytes && details == 0
	if known := m.reports[string(m.key)]; shared && known != nil {
		return known
	}
	made := new(*r)
	made.UserFunctions = slices.Clip(slices.Clone(r.UserFunctions))
	if shared {
		putBounded(&m.reports, string(m.key), made)
	}
	return made
}

func putBounded[V any](m *map[string]V, key string, v V) {
	if *m == nil || len(*m) >= maxCacheEntries {
		*m = map[string]V{}
	}
	(*m)[key] = v
}
