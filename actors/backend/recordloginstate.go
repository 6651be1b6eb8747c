package backend

import (
	"strings"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog/catalogcache"
)

// initSessionState initializes b.Session with what the server reported at login.
func (b *Backend) initSessionState() {
	login, proof := b.login, b.login.Proof
	isProvedReadOnly := proof != nil && (proof.InRecovery || proof.ReadOnlySource != "")
	b.Session.Init(b.deps.Names, serversession.LoginInfo{
		Params:        login.Params,
		SetByTriggers: login.Triggered.Settings,
		Identity:      login.Origin.Identity,
		StartedAt:     b.created,
		ResetConstraints: serversession.ResetConstraints{
			HasConnectQuery: b.target.Connect != nil,
			CannotBeReset:   login.Triggered.CannotBeReset,
			IsReadOnly:      login.Params[inHotStandbyParam] == "on" || isProvedReadOnly,
			HasRoleResetBug: hasRoleResetBug(login.Params["server_version"]),
		},
	})
	b.Guard.Start(login.GuardRows, login.PID, MajorVersion(login.Params["server_version"]))
}

// roleResetFixedInMinor maps each major version of PostgreSQL to its minor release of November 2024, which fixed CVE-2024-10978.
var roleResetFixedInMinor = map[int]int{12: 21, 13: 17, 14: 14, 15: 9, 16: 5, 17: 1}

// hasRoleResetBug reports whether a server of this version lacks the fix for CVE-2024-10978. See serversession.ResetConstraints for the
// effect.
func hasRoleResetBug(version string) bool {
	major, minor, hasMinor := strings.Cut(version, ".")
	return hasMinor && MajorVersion(minor) < roleResetFixedInMinor[MajorVersion(major)]
}

// HasStaleLoginDefaults reports whether the catalog shows that a new login would get other session defaults than b's login did.
func (b *Backend) HasStaleLoginDefaults(w *catalogcache.Watch) bool {
	return b.Session.DefaultsHaveChanged(&b.login.Origin, w.CatalogFetchedSince(b.opened))
}
