package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/cluster"
	"fencepost/cluster/drift"
	"fencepost/internal/role"
)

// This file compares this member with the others. If it fails where they are known to work, the cause is here.

// reportDelay is how much older than evidence_ttl another member's check of its primary may be, since it is not sent each time.
const reportDelay = 2 * time.Second

// primaryOfOthers returns the other members that have just had an answer from the shard's primary, and its address.
func primaryOfOthers(s *survey.Survey, sh *survey.Shard) (members []string, primary role.Host) {
	if s.Fleet == nil {
		return nil, ""
	}
	for i := range s.Fleet.Evidence {
		r := &s.Fleet.Evidence[i]
		isOfItsPrimary := r.Shard == sh.Name && r.Elected && r.Observation.Verdict.OutOfRecovery()
		isOfOther := isOfItsPrimary && !r.Self && r.Member != ownName(s.Fleet)
		if isOfOther && r.Age < sh.EvidenceTTL+reportDelay {
			members = append(members, r.Member)
			primary = r.Host
		}
	}
	return slices.Compact(members), primary
}

// failsLogin reports whether the host's monitor has no working connection, for another reason than that the server starts or stops.
func failsLogin(h *shard.HostRow) bool {
	hasFailed := h.MonitorErr != "" || h.Late
	return hasFailed && h.Monitor != monitor.Starting && h.Monitor != monitor.Senseless
}

const noAnswer = "no answer in time"

// compareHost is compareLogin for a finding that may come from a failed login of the monitor to this host.
func (d shardDiagnosis) compareHost(f *Finding, h *shard.HostRow) {
	if failsLogin(h) {
		d.check.compareLogin(f, survey.Login{Shard: d.Name, Host: cmp.Or(h.Name, string(h.Host))}, cmp.Or(h.MonitorErr, noAnswer))
	}
}

// comparePrimary is compareHost for a primary that works for other members. A hold, a pause and a second writer need their own steps,
// whoever can log in.
func (d shardDiagnosis) comparePrimary(f *Finding) {
	at := slices.IndexFunc(d.Hosts, func(h shard.HostRow) bool { return h.Host == d.theirPrimary })
	if at < 0 && d.theirPrimary != "" { // Its name may have no address here, or another one.
		at = slices.IndexFunc(d.Hosts, func(h shard.HostRow) bool { return failsLogin(&h) })
	}
	if at >= 0 && !needsDecision(d.Row) {
		d.compareHost(f, &d.Hosts[at])
	}
	if h := d.troubledCandidate(); h != nil {
		d.check.adviseOnSharedLimit(f, limitOfProbe(h))
	}
}

func needsDecision(r *shard.Row) bool {
	return r.Held.Candidate != "" || withheldPrimary(r) != "" || len(Writers(r)) > 1
}

// compareLogin completes a finding about a failed login with what the other members have found when they tried it.
func (c *check) compareLogin(f *Finding, login survey.Login, loginError string) {
	r := c.rowOf(login.Shard)
	if r == nil {
		return
	}
	if login.Database != "" {
		login.Host = nameOfPrimary(r)
	}
	f.login = login
	var trial survey.Trial
	if i := slices.IndexFunc(c.Trials, func(t survey.Trial) bool { return t.Login == login }); i >= 0 {
		trial = c.Trials[i]
		loginError = cmp.Or(trial.Error, loginError)
	}
	// A member that has met the same trouble since the trial is no longer a witness.
	working := slices.DeleteFunc(slices.Clone(trial.WorksAt), func(name string) bool {
		return slices.ContainsFunc(c.others, func(m member) bool { return m.name == name && m.has(f) })
	})
	shortage := c.shortageOfSockets(login, loginError)
	switch {
	case trial.Fault == survey.FaultOfPassword:
		f.noteUntriedPassword()
	case len(working) > 0 && trial.Fault == survey.FaultOfTLS && differInTLSMode(c.Fleet):
		f.fact("The login works from %s, but the members differ in server_tls_sslmode, so the certificate may not be checked there.", listNames(working))
	case len(working) > 0:
		f.blameMember(r, trial.Fault, loginError, fmt.Sprintf("The same login was tried from %s, and works there.", listNames(working)))
	case c.Fleet != nil && shortage != "":
		f.blameMember(r, shortage, loginError, "Its operating system refuses to open a connection.")
	case len(trial.FailsAt) > 0 && login.Database == "": // For a pool, the others may merely lack a client's password.
		f.fact("A new login fails from %s too, so the cause is not at this member alone. Connections that are already open can still work, "+
			"so do not restart the other members.", listNames(trial.FailsAt))
	}
}

// noteSoleRefusal names both causes. Only the client knows its password, so no trial can tell them apart.
func (f *Finding) noteSoleRefusal() {
	f.leadWithFact("No other member reports this. Either this member checks logins differently, for example against an old password, " +
		"or a client with wrong credentials connects only to it.")
	f.Steps = slices.Insert(f.Steps, 0, "Try the same login on another member. If it works there, compare the user's password, auth_file and auth_hba_file "+
		"of this member with that member's, correct them, and run RELOAD; on this process's admin console. If it fails there too, correct the client.")
}

// noteUntriedPassword names both causes, since no trial has told them apart.
func (f *Finding) noteUntriedPassword() {
	f.leadWithFact("Not every member reports this. The others have not tried the login, because that could lock the account. " +
		"They may have another password, or only connections that are already open, so do not restart them.")
	f.Steps = slices.Insert(f.Steps, 0, fmt.Sprintf("Compare the password of %s in the settings, password file, password_command or auth_file "+
		"of this member with that on the others. If it differs, correct it, and run RELOAD; on this process's admin console.", f.userOfLogin()))
}

func differInTLSMode(fleet *cluster.Description) bool {
	return fleet != nil && slices.ContainsFunc(fleet.Differences, func(d drift.Difference) bool { return d.Setting() == "server_tls_sslmode" })
}

// nameOfPrimary is as the settings have it, or "" if the shard tracks none.
func nameOfPrimary(r *shard.Row) string {
	for i := range r.Hosts {
		if r.Hosts[i].Elected {
			return r.Hosts[i].Name
		}
	}
	return ""
}

// blameMember replaces the steps, which were written for a server that fails everybody.
func (f *Finding) blameMember(r *shard.Row, fault survey.LoginFault, loginError, proof string) {
	host := cmp.Or(f.login.Host, r.View.Elected)
	cause := localCauses[fault]
	f.Headline = fmt.Sprintf("Logins to %s of shard %s fail for a reason at this member: %s", host, f.Shard, cause.name)
	f.Facts = slices.Insert(f.Facts, 0, "The cause is at this member, not at the server. "+proof)
	if !strings.Contains(strings.Join(f.Facts, " "), loginError) {
		f.Facts = slices.Insert(f.Facts, 1, "The error at this member: "+strings.TrimSuffix(prose.Printable(loginError), ".")+".")
	}
	f.Steps = []string{strings.ReplaceAll(cause.step, "{user}", f.userOfLogin()), "Promote nothing, and do not restart the server."}
	if f.Urgency <= ClientsWait {
		f.step("If the repair takes long, take this member out of the load balancer and stop it, so that its clients move to the others.")
	}
	f.localCause = cause.name
}

// userOfLogin is the user on the server, which can differ from the client's.
func (f *Finding) userOfLogin() string {
	user := f.login.User
	if f.example != nil {
		user = f.example.ServerUser
	}
	if user == "" {
		return "the shard's monitor_user"
	}
	return fmt.Sprintf("user %q", user)
}

// localCause is what can be wrong at one member alone. In step, {user} stands for the user whose login fails.
type localCause struct{ name, step string }

var localCauses = map[survey.LoginFault]localCause{
	"": {"its settings or its machine", "Read the error and the server's log. Compare the settings of this member with those on a member that works."},
	survey.FaultOfFiles: {"it is out of file descriptors",
		"Raise the limit of open files of this member (LimitNOFILE under systemd, or ulimit -n), or lower its max_client_conn."},
	survey.FaultOfPorts: {"it is out of local ports",
		"On this machine, find what uses up the ports with ss -s and ss -tanp, and stop it or widen net.ipv4.ip_local_port_range. " +
			"If most are in TIME-WAIT, look for a program that keeps reconnecting, or for a short server_lifetime."},
	survey.FaultOfHBA: {"pg_hba.conf does not admit it",
		"Compare the address, user and encryption in the error with the line of pg_hba.conf that admits the other members. " +
			"Correct the settings of this member, or add such a line for its address and reload PostgreSQL."},
	survey.FaultOfDNS: {"it cannot resolve the name",
		"Check DNS on this machine, for example with getent hosts. Compare its /etc/resolv.conf and /etc/hosts with those on a member that works."},
	survey.FaultOfNetwork: {"its network path",
		"Check the route, the firewall and any proxy between this machine and the server, and the address that the server's name has there. " +
			"pg_isready on this machine tests that."},
	survey.FaultOfIdentity: {"its client certificate or system user",
		"Compare server_tls_cert_file and server_tls_key_file of this member with those on a member that works, and run RELOAD on this process's admin console. " +
			"If the error names ident or peer, compare the system users that run Fencepost."},
	survey.FaultOfTLS: {"its TLS settings or files",
		"Compare server_tls_ca_file, the other server_tls settings and their files on this member with those on a member that works, and check its clock. " +
			"Then run RELOAD on this process's admin console."},
	survey.FaultOfCommand: {"its password_command fails",
		"Run the password_command of {user} on this machine, as the system user that runs Fencepost, and repair what it reports, such as expired cloud credentials. " +
			"Fencepost runs it again by itself, and SHOW TOKENS has its state. Do not change the password on the server."},
	survey.FaultOfName: {"its database or user name",
		"Compare dbname, user and monitor_user in the settings of this member with those on a member that works. Then run RELOAD on this process's admin console."},
}
