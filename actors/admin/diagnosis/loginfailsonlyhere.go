package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/cluster/configdrift"
	"fencepost/internal/role"
)

// This file compares this member with the others. If a login fails at this member and is known to work at the others, the cause is local.

// memberReportSlack is how much older than evidence_ttl another member's observation of the primary may be, because a member does not send
// every observation.
const memberReportSlack = 2 * time.Second

// primarySeenByOtherMembers returns the other members that have just had an answer from the shard's primary, and the primary's address.
func primarySeenByOtherMembers(s *introspect.Snapshot, sh *introspect.ShardStatus) (members []string, primary role.Host) {
	if s.Fleet == nil {
		return nil, ""
	}
	for i := range s.Fleet.Evidence {
		r := &s.Fleet.Evidence[i]
		isOfItsPrimary := r.Shard == sh.Name && r.Elected && r.Observation.Verdict.OutOfRecovery()
		isOfOther := isOfItsPrimary && !r.Self && r.Member != ownMemberName(s.Fleet)
		if isOfOther && r.Age < sh.EvidenceTTL+memberReportSlack {
			members = append(members, r.Member)
			primary = r.Host
		}
	}
	return slices.Compact(members), primary
}

// monitorCannotLogIn reports whether the host's monitor has an error or an overdue probe, so that its login may be failing. It is false if
// the server is merely starting or stopping, or if the login works and only the probe's query fails.
func monitorCannotLogIn(h *shard.HostRow) bool {
	hasFailed := h.MonitorErr != "" || h.Late
	return hasFailed && h.Monitor != monitor.Starting && h.Monitor != monitor.Senseless
}

const noAnswerText = "no answer in time"

// compareHostLoginWithFleet calls compareLoginWithFleet for the monitor's login to host h, if that login fails and so may be the cause of
// the finding.
func (d shardDiagnosis) compareHostLoginWithFleet(f *Finding, h *shard.HostRow) {
	if monitorCannotLogIn(h) {
		d.run.compareLoginWithFleet(f, introspect.ServerLogin{Shard: d.Name, Host: cmp.Or(h.Name, string(h.Host))}, cmp.Or(h.MonitorErr, noAnswerText))
	}
}

// comparePrimaryLoginWithFleet adds the other members' login results to a finding, if this member's monitor cannot log in to a primary that
// works for them. It skips that if writes to a promoted server are held back, writes are paused or a second server is writable. Those cases
// need their own advice, no matter which member can log in.
//
// In any case, it adds advice for the fleet if a connection limit keeps the monitor out of a host that may be the primary.
func (d shardDiagnosis) comparePrimaryLoginWithFleet(f *Finding) {
	at := slices.IndexFunc(d.Hosts, func(h shard.HostRow) bool { return h.Host == d.primaryOfOtherMembers })
	if at < 0 && d.primaryOfOtherMembers != "" { // The primary's host name may resolve to another address at this member, or to none.
		at = slices.IndexFunc(d.Hosts, func(h shard.HostRow) bool { return monitorCannotLogIn(&h) })
	}
	if at >= 0 && !needsOperatorDecision(d.Row) {
		d.compareHostLoginWithFleet(f, &d.Hosts[at])
	}
	if h := d.candidateWithProbeFailure(); h != nil {
		d.run.adviseOnSharedLimit(f, limitRefusingMonitor(h))
	}
}

func needsOperatorDecision(r *shard.Row) bool {
	return r.Held.Candidate != "" || withheldPrimary(r) != "" || len(WritableServers(r)) > 1
}

// compareLoginWithFleet completes a finding about a failed server login with the results that the other members got when they tested the
// same login.
func (c *ruleRun) compareLoginWithFleet(f *Finding, login introspect.ServerLogin, loginError string) {
	r := c.shardRow(login.Shard)
	if r == nil {
		return
	}
	if login.Database != "" {
		login.Host = configuredNameOfPrimary(r)
	}
	f.failedLogin = login
	var loginTest introspect.FailedLoginComparison
	if i := slices.IndexFunc(c.Trials, func(t introspect.FailedLoginComparison) bool { return t.ServerLogin == login }); i >= 0 {
		loginTest = c.Trials[i]
		loginError = cmp.Or(loginTest.Error, loginError)
	}
	// A member that has reported the same finding since the login test no longer counts as evidence that the login works.
	working := slices.DeleteFunc(slices.Clone(loginTest.WorksAt), func(name string) bool {
		return slices.ContainsFunc(c.otherMembers, func(m memberReport) bool { return m.name == name && m.hasSameFinding(f) })
	})
	shortage := c.shortageOfSockets(login, loginError)
	switch {
	case loginTest.Fault == introspect.LoginFaultPassword:
		f.noteUntriedPassword()
	case len(working) > 0 && loginTest.Fault == introspect.LoginFaultTLS && differInTLSMode(c.Fleet):
		f.addFact("The login works from %s, but the members differ in server_tls_sslmode, so the certificate may not be checked there.", listNames(working))
	case len(working) > 0:
		f.blameThisMember(r, loginTest.Fault, loginError, fmt.Sprintf("The same login was tried from %s, and works there.", listNames(working)))
	case c.Fleet != nil && shortage != "":
		f.blameThisMember(r, shortage, loginError, "Its operating system refuses to open a connection.")
	case len(loginTest.FailsAt) > 0 && login.Database == "":
		// Only a monitor's login counts. For a pool's login, the other members may merely lack a client's password.
		f.addFact("A new login fails from %s too, so the cause is not at this member alone. Connections that are already open can still work, "+
			"so do not restart the other members.", listNames(loginTest.FailsAt))
	}
}

// noteRefusedOnlyHere adds the two possible causes of a client login that only this member refuses: the member's settings, or the client's
// credentials. Only the client knows its password, so no login test can tell the causes apart.
func (f *Finding) noteRefusedOnlyHere() {
	f.prependFact("No other member reports this. Either this member checks logins differently, for example against an old password, " +
		"or a client with wrong credentials connects only to it.")
	f.Steps = slices.Insert(f.Steps, 0, "Try the same login on another member. If it works there, compare the user's password, auth_file and auth_hba_file "+
		"of this member with that member's, correct them, and run RELOAD; on this process's admin console. If it fails there too, correct the client.")
}

// noteUntriedPassword adds the two possible reasons why other members do not report a rejected password: they have another password, or
// only use connections that are already open. No login test has told these reasons apart.
func (f *Finding) noteUntriedPassword() {
	f.prependFact("Not every member reports this. The others have not tried the login, because that could lock the account. " +
		"They may have another password, or only connections that are already open, so do not restart them.")
	f.Steps = slices.Insert(f.Steps, 0, fmt.Sprintf("Compare the password of %s in the settings, password file, password_command or auth_file "+
		"of this member with that on the others. If it differs, correct it, and run RELOAD; on this process's admin console.", f.userOfLogin()))
}

func differInTLSMode(fleet *cluster.Description) bool {
	return fleet != nil && slices.ContainsFunc(fleet.Differences, func(d configdrift.Difference) bool { return d.SettingName() == "server_tls_sslmode" })
}

// configuredNameOfPrimary returns the elected host's name as the settings have it, or "" if no host is elected.
func configuredNameOfPrimary(r *shard.Row) string {
	for i := range r.Hosts {
		if r.Hosts[i].Elected {
			return r.Hosts[i].Name
		}
	}
	return ""
}

// blameThisMember rewrites a finding about a failed login to say that the cause is at this member. Its last argument is a sentence that
// gives the evidence. It replaces the steps, because they were written for a server that fails for every member.
func (f *Finding) blameThisMember(r *shard.Row, fault introspect.LoginFault, loginError, evidence string) {
	host := cmp.Or(f.failedLogin.Host, r.View.Elected)
	cause := localCauses[fault]
	f.Headline = fmt.Sprintf("Logins to %s of shard %s fail for a reason at this member: %s", host, f.Shard, cause.name)
	f.Facts = slices.Insert(f.Facts, 0, "The cause is at this member, not at the server. "+evidence)
	if !strings.Contains(strings.Join(f.Facts, " "), loginError) {
		f.Facts = slices.Insert(f.Facts, 1, "The error at this member: "+strings.TrimSuffix(humanize.ReplaceUnprintableWithSpaces(loginError), ".")+".")
	}
	f.Steps = []string{strings.ReplaceAll(cause.step, "{user}", f.userOfLogin()), "Promote nothing, and do not restart the server."}
	if f.Urgency <= UrgencyClientsWait {
		f.addStep("If the repair takes long, take this member out of the load balancer and stop it, so that its clients move to the others.")
	}
	f.localCause = cause.name
}

// userOfLogin returns a phrase for the server user of the failed login, which can differ from the client's user.
func (f *Finding) userOfLogin() string {
	user := f.failedLogin.User
	if f.exampleError != nil {
		user = f.exampleError.ServerUser
	}
	if user == "" {
		return "the shard's monitor_user"
	}
	return fmt.Sprintf("user %q", user)
}

// localCause is a fault that can affect one member alone, with the step that repairs it. In step, {user} stands for the user whose login
// fails.
type localCause struct{ name, step string }

var localCauses = map[introspect.LoginFault]localCause{
	"": {"its settings or its machine", "Read the error and the server's log. Compare the settings of this member with those on a member that works."},
	introspect.LoginFaultOpenFiles: {"it is out of file descriptors",
		"Raise the limit of open files of this member (LimitNOFILE under systemd, or ulimit -n), or lower its max_client_conn."},
	introspect.LoginFaultLocalPorts: {"it is out of local ports",
		"On this machine, find what uses up the ports with ss -s and ss -tanp, and stop it or widen net.ipv4.ip_local_port_range. " +
			"If most are in TIME-WAIT, look for a program that keeps reconnecting, or for a short server_lifetime."},
	introspect.LoginFaultHBA: {"pg_hba.conf does not admit it",
		"Compare the address, user and encryption in the error with the line of pg_hba.conf that admits the other members. " +
			"Correct the settings of this member, or add such a line for its address and reload PostgreSQL."},
	introspect.LoginFaultDNS: {"it cannot resolve the name",
		"Check DNS on this machine, for example with getent hosts. Compare its /etc/resolv.conf and /etc/hosts with those on a member that works."},
	introspect.LoginFaultNetwork: {"its network path",
		"Check the route, the firewall and any proxy between this machine and the server, and the address that the server's name has there. " +
			"pg_isready on this machine tests that."},
	introspect.LoginFaultPasswordlessAuth: {"its client certificate or system user",
		"Compare server_tls_cert_file and server_tls_key_file of this member with those on a member that works, and run RELOAD on this process's admin console. " +
			"If the error names ident or peer, compare the system users that run Fencepost."},
	introspect.LoginFaultTLS: {"its TLS settings or files",
		"Compare server_tls_ca_file, the other server_tls settings and their files on this member with those on a member that works, and check its clock. " +
			"Then run RELOAD on this process's admin console."},
	introspect.LoginFaultPasswordCommand: {"its password_command fails",
		"Run the password_command of {user} on this machine, as the system user that runs Fencepost, and repair what it reports, such as expired cloud credentials. " +
			"Fencepost runs it again by itself, and SHOW TOKENS has its state. Do not change the password on the server."},
	introspect.LoginFaultUserOrDatabase: {"its database or user name",
		"Compare dbname, user and monitor_user in the settings of this member with those on a member that works. Then run RELOAD on this process's admin console."},
}
