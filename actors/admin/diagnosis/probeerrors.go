package diagnosis

import (
	"fmt"
	"strings"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// This file reports the error that keeps a monitor from querying its host, and says what to do about it.

const thenReloadServer = " Then run SELECT pg_reload_conf(); there."

// remedyByProbeFailure has the advice for probes that fail in TLS or DNS. Each text is a format string with one %s for the host.
var remedyByProbeFailure = map[monitor.FailureCause]string{
	monitor.CertificateExpired: "Renew the expired certificate of %s (ssl_cert_file)." + thenReloadServer +
		" Until then, restart no Fencepost process, because open connections still work. If the dates are right, correct this machine's clock.",
	monitor.CertificateNotYetValid:  "Check this machine's clock. If it is right, give %s a certificate that is valid already." + thenReloadServer,
	monitor.UnknownCA:               "Check who has issued the certificate of %s. If you trust that CA, add it to server_tls_ca_file, with its root CA.",
	monitor.CertificateNameMismatch: "List %s in hosts under a name that its certificate has, or issue the certificate for the name in hosts.",
	monitor.CertificateInvalid:      "Check the certificate of %s against server_tls_ca_file and server_tls_crl_file, and replace the one that is wrong.",
	monitor.TLSNotOffered:           "Set ssl = on at %s, because server_tls_sslmode requires TLS." + thenReloadServer,
	monitor.TLSRefused:              "Read in the log of %s why it refuses TLS. Check server_tls_cert_file, server_tls_protocols and server_tls_ciphers.",
	monitor.DNSLookupFailed:         "Check the spelling of %s in hosts, and that this machine's DNS resolves the name.",
}

// refusesMonitorLogin reports whether a host is running, but its monitor's connection fails in the TLS handshake or the login.
func refusesMonitorLogin(h *shard.HostRow) bool {
	return h.Monitor == monitor.Rejected || h.MonitorCause.IsTLS()
}

// describeProbeFailure returns a clause that quotes the monitor's error for a host, and the step that repairs the error. Both are empty if
// the host may simply be down.
func describeProbeFailure(h *shard.HostRow) (trouble, step string) {
	switch {
	case h.MonitorCause.IsTLS():
		trouble, step = "TLS with %s fails", monitorHint(h)
	case h.MonitorCause == monitor.DNSLookupFailed:
		trouble, step = "%s has no address", monitorHint(h)
	case limitRefusingMonitor(h) == pgerr.ServerConnectionLimit:
		return fmt.Sprintf("the server %s is full: max_connections is used up", h.Host), monitorHint(h)
	case h.Monitor == monitor.Rejected:
		trouble, step = "%s refuses Fencepost's login", monitorHint(h)
	case h.Monitor == monitor.Starting:
		trouble = "%s refuses Fencepost's login"
		step = fmt.Sprintf("Wait until %s has finished starting or stopping. Its log shows the progress.", h.Host)
	case h.Monitor == monitor.Garbled:
		trouble = "%s gives an unexpected answer"
		step = fmt.Sprintf("Check that %s is the address and port of PostgreSQL, and read the log of what listens there.", h.Host)
	case h.Monitor == monitor.Local:
		trouble = "this process cannot try %s"
		step = "Read Fencepost's log. The cause is on this machine, such as a failing password_command or the limit on open files."
	default:
		return "", ""
	}
	return fmt.Sprintf(trouble, h.Host) + ": " + monitor.ShortErrorText(h.MonitorErr), step
}

// candidateWithProbeFailure returns the first of the primaryCandidates whose monitor has an error that describeProbeFailure reports, or
// nil.
func (d shardDiagnosis) candidateWithProbeFailure() *shard.HostRow {
	for _, h := range d.primaryCandidates() {
		if trouble, _ := describeProbeFailure(h); trouble != "" {
			return h
		}
	}
	return nil
}

// addProbeFailureAsCause appends the error of candidateWithProbeFailure to the headline, after conjunction, and adds the step for that
// error. It returns false if there is no such host.
func (d shardDiagnosis) addProbeFailureAsCause(f *Finding, conjunction string) bool {
	h := d.candidateWithProbeFailure()
	if h == nil {
		return false
	}
	trouble, step := describeProbeFailure(h)
	f.quoteInHeadline(conjunction + trouble)
	f.affectedNames = []string{string(h.Host)}
	f.addStep("%s", step)
	return true
}

// addProbeErrorFacts adds a fact with the monitor's last error for each host that may be the primary, unless the headline already has that
// error.
func (d shardDiagnosis) addProbeErrorFacts(f *Finding) {
	for _, h := range d.primaryCandidates() {
		if words := monitor.ShortErrorText(h.MonitorErr); !strings.Contains(f.Headline, words) {
			f.addFact("The last error for %s: %s.", h.Host, words)
		}
	}
}
