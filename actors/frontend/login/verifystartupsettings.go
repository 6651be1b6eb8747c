package login

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/backend/serversession"
	"fencepost/actors/frontend/client"
	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A client's startup packet may set whatever its role may set. To learn the server's spelling of the values, or its error, Fencepost
// applies the settings on a backend of the pool. The answer is cached for all clients of the pool that send the same settings. No server is
// needed if a packet has only an application_name and values that the pool's servers have anyway. Settings that need a privilege are
// checked at each login (detectprivilegedsettings.go).

// settingsCacheKey identifies a cached answer to a query about startup settings in one pool.
type settingsCacheKey struct {
	pool     lane.PoolKey
	defaults serversession.LoginDefaults // how the pool's sessions begin without startup settings
	sql      string
}

// addStartupSetting notes a setting of the startup packet.
func (st *Login) addStartupSetting(name, value string) *pgerr.Error {
	switch lower := strings.ToLower(name); {
	case lower == "session_authorization", lower == "seed": // These would stay on the server connection.
		return pgerr.UnsupportedStartupParameter(name)
	case strings.HasPrefix(lower, "fencepost."): // This is meant for Fencepost, which does not know it.
		return pgerr.UnsupportedStartupParameter(name)
	case lower == client.ApplicationNameParam:
		if isPlainApplicationName(value) {
			st.Application = value
			return nil
		}
		st.Application = ""
	}
	st.startupSettings = append(st.startupSettings, wire.Param{Name: name, Value: value})
	return nil
}

// isPlainApplicationName reports whether a server accepts an application_name unchanged. A server truncates long names, and replaces
// characters that are not printable ASCII.
func isPlainApplicationName(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return len(s) <= wire.MaxName
}

// CachedAcceptedSettings returns the cached result of applying the client's startup settings on a server. If the settings need no server,
// it returns nil and true. It returns false if nothing is cached, or if the settings need a privilege. The session must then run
// st.SettingsSQL on a server.
func (st *Login) CachedAcceptedSettings() (g *client.AcceptedStartupSettings, known bool) {
	if !st.settingsNeedServerCheck(st.Deps.TrackedParams) {
		return nil, true
	}
	sanitizeApplicationNames(st.startupSettings, st.PoolParams.Parameters)
	st.SettingsSQL = setConfigQuery(st.startupSettings)
	g, _ = st.cache.acceptedSettings.Get(settingsCacheKey{st.Route.Pool, st.PoolParams.Began, st.SettingsSQL})
	return g, g != nil && g.Privilege == client.UnprivilegedSettings
}

// settingsNeedServerCheck reports whether the startup packet sets any value that the pool's servers are not known to have anyway.
func (st *Login) settingsNeedServerCheck(names serversession.TrackedParamNames) bool {
	for _, w := range st.startupSettings {
		if value := names.Value(st.PoolParams.Params, w.Name); value == "" || value != w.Value {
			return true
		}
	}
	return false
}

// setConfigQuery returns a query that applies the startup settings, and has a column with the resulting value of each. If they include a
// role, one more column has its state.Role.
func setConfigQuery(settings []wire.Param) string {
	var b strings.Builder
	for i, w := range settings {
		b.WriteString([]string{"SELECT ", ","}[min(i, 1)])
		state.SetConfig(&b, w.Name, w.Value, false)
	}
	if slices.ContainsFunc(settings, isRoleSetting) {
		b.WriteString("," + state.CurrentRoleSQL)
	}
	return b.String()
}

// ParseAcceptedSettings reads the answers of the backend b to st.SettingsSQL. It caches the result, unless a standby has answered in place
// of the primary. It returns nil if the answers are malformed.
func (st *Login) ParseAcceptedSettings(b *backend.Backend, answers []byte) *client.AcceptedStartupSettings {
	g, names := &client.AcceptedStartupSettings{Params: b.Session.TrackedParams(), Privilege: st.settingsPrivilege}, st.Deps.TrackedParams
	poolValues, values := st.PoolParams.Params.Values(), b.Session.TrackedParams().Values()
	var settings, resetValues []state.Setting
	rows := 0
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgParameterStatus:
			if name, value, ok := wire.ParameterStatus(m.Body); ok {
				g.ParameterStatuses = append(g.ParameterStatuses, [2]string{string(name), string(value)})
			}
		case wire.MsgDataRow:
			row := wire.AllColumns(m)
			if len(row) < len(st.startupSettings) {
				return nil
			}
			rows++
			for i, w := range st.startupSettings {
				s := state.Setting{Name: string(sqltext.LowerInPlace([]byte(w.Name))), Value: string(row[i])}
				if isRoleSetting(w) {
					role, _ := hex.DecodeString(string(row[len(row)-1])) // The query has encoded the role.
					s.Value = string(role)
				} else if !state.ASCII(w.Value) {
					s.Value = w.Value // The row is in the client's encoding, but a startup packet is in the server's.
				}
				if at := names.Index(w.Name); at < 0 || values[at] == serversession.UnknownValue {
					settings, resetValues = append(settings, s), append(resetValues, s)
				} else if values[at] != poolValues[at] {
					s.Value = values[at]
					resetValues = append(resetValues, s)
				}
			}
		}
	}
	if rows != 1 {
		return nil
	}
	g.Settings = state.MakeSettings(settings)
	g.ResetValues = state.MakeSettings(resetValues)
	// The session begins with the pool's cluster, where this role OID is not valid.
	if b.Session.LoginIdentity().Value().ClusterID != st.PoolParams.Began.Identity.Value().ClusterID {
		g.Settings = g.Settings.WithoutRoleOID()
		g.ResetValues = g.ResetValues.WithoutRoleOID()
	}
	// A standby has answered in place of the primary, which may answer differently. So the result is not cached for later clients.
	if _, isRoutedRead := b.RoutedReadStart(); isRoutedRead {
		return g
	}
	key := settingsCacheKey{st.Route.Pool, st.PoolParams.Began, st.SettingsSQL}
	if last, _ := st.cache.acceptedSettings.Get(key); last != nil && last.Equals(g) {
		return last // Clients with the same pointer share one login response.
	}
	return st.cache.acceptedSettings.Put(key, g, len(key.sql)+g.MemorySize())
}

// responseCacheKey holds everything that a login response depends on.
type responseCacheKey struct {
	pool               *lane.StartupParams
	settings           *client.AcceptedStartupSettings // nil if no server had to check the settings
	application        string
	requestedParamBits uint64 // one bit for each tracked parameter that the startup packet sets
}

// ResponseFor returns the response that ends the client's login. Clients with the same startup settings share one response. g may be nil.
func (st *Login) ResponseFor(g *client.AcceptedStartupSettings) *client.LoginResponse {
	key := responseCacheKey{pool: st.PoolParams, settings: g, application: st.Application}
	for _, w := range st.startupSettings {
		if i := st.Deps.TrackedParams.Index(w.Name); i >= 0 {
			key.requestedParamBits |= 1 << i
		}
	}
	if response, _ := st.cache.responses.Get(key); response != nil {
		return response
	}
	response := key.buildResponse(st.Deps.TrackedParams)
	return st.cache.responses.Put(key, response, response.MemorySize()+len(response.Messages)+client.InternedBytes(response.UntrackedParams.Key()))
}

func (k responseCacheKey) buildResponse(names serversession.TrackedParamNames) *client.LoginResponse {
	g := &client.LoginResponse{
		AcceptedStartupSettings: *cmp.Or(k.settings, &client.AcceptedStartupSettings{Params: k.pool.Params}),
		PoolParams:              k.pool,
		RequestedParamBits:      k.requestedParamBits,
	}
	if k.application != "" {
		g.RequestedParamBits |= 1 << names.Index(client.ApplicationNameParam)
	}
	if i := names.Index(client.ApplicationNameParam); k.application != "" && g.Params.Values()[i] != k.application {
		g.Params = g.Params.WithValue(i, k.application)
		g.ResetValues = state.MakeSettings(append(g.ResetValues.List(), state.Setting{Name: client.ApplicationNameParam, Value: k.application}))
	}
	g.RequestedSettings = g.Settings
	g.Settings = client.InitialSettings(k.pool.Began, g.Settings)
	for i, name := range names {
		if k.pool.Began.IsSetByTrigger(name) {
			g.Params = g.Params.WithValue(i, k.pool.Params.Values()[i])
		}
	}
	values := g.Params.Values()
	out := wire.AppendAuthenticationOk(nil)
	g.UntrackedParams = serversession.NoUntrackedParams
	for _, p := range k.pool.Parameters {
		value := p[1]
		if i := names.Index(p[0]); i >= 0 && values[i] != serversession.UnknownValue {
			value = values[i]
		} else if i := slices.IndexFunc(g.ParameterStatuses, func(r [2]string) bool { return r[0] == p[0] }); i >= 0 && !k.pool.Began.IsSetByTrigger(p[0]) {
			value = g.ParameterStatuses[i][1]
		}
		out, g.UntrackedParams = wire.AppendParameterStatus(out, p[0], value), g.UntrackedParams.WithUntrackedReport(names, p[0], value)
	}
	g.Messages = out
	return g
}
