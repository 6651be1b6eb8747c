package backend

import "strings"

// roleFixedIn has the minor versions of November 2024, which fixed CVE-2024-10978.
var roleFixedIn = map[int]int{12: 21, 13: 17, 14: 14, 15: 9, 16: 5, 17: 1}

// KeepsEndedRole reports whether the server is one on which DISCARD ALL and RESET SESSION AUTHORIZATION end a SET ROLE, but leave its value
// stored. The end of a later SET LOCAL ROLE, which every fence has, then brings that role back. RESET ROLE removes the value.
func (b *Backend) KeepsEndedRole() bool {
	major, minor, hasMinor := strings.Cut(b.login.Params["server_version"], ".")
	return hasMinor && MajorVersion(minor) < roleFixedIn[MajorVersion(major)]
}
