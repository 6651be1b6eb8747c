package diagnosis

import (
	"fmt"
	"strings"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// This file quotes why a monitor cannot query its host, and says what to do about that error.

const thenReloadServer = " Then run SELECT pg_reload_conf(); there."

// remedies have a place for the host.
var remedies = map[monitor.Cause]string{
	monitor.CertificateExpired: "Renew the expired certificate of %s (ssl_cert_file)." + thenReloadServer +
		" Until then, restart no Fencepost process, because open connections still work. If the dates are right, correct this machine's clock.",
	monitor.CertificateNotYetValid: "Check this machine's clock. If it is right, give %s a certificate that is valid already." + thenReloadServer,
	monitor.UnknownCA:              "Check who has issued the certificate of %s. If you trust that CA, add it to server_tls_ca_file.",
	monitor.WrongName:              "List %s in hosts under a name that its certificate has, or issue the certificate for the name in hosts.",
	monitor.CertificateInvalid:     "Check the certificate of %s against server_tls_ca_file and server_tls_crl_file, and replace the one that is wrong.",
	monitor.TLSNotOffered:          "Set ssl = on at %s, because server_tls_sslmode requires TLS." + thenReloadServer,
	monitor.TLSRefused:             "Read in the log of %s why it refuses TLS. Check server_tls_cert_file, server_tls_protocols and server_tls_ciphers.",
	monitor.NoAddress:              "Check the spelling of %s in hosts, and that this machine's DNS resolves the name.",
}

// refusesProbe reports whether a host runs, but lets its monitor get no further than TLS or the login.
func refusesProbe(h *shard.HostRow) bool {
	return h.Monitor == monitor.Rejected || h.MonitorCause.IsTLS()
}

// probeTrouble returns half a sentence with a host's error, and the step for it. Both are empty if the host may simply be down.
func probeTrouble(h *shard.HostRow) (trouble, step string) {
	switch {
	case h.MonitorCause.IsTLS():
		trouble, step = "TLS with %s fails", monitorHint(h)
	case h.MonitorCause == monitor.NoAddress:
		trouble, step = "%s has no address", monitorHint(h)
	case limitOfProbe(h) == pgerr.LimitOfServer:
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
	return fmt.Sprintf(trouble, h.Host) + ": " + monitor.Gist(h.MonitorErr), step
}

// troubledCandidate returns the likeliest primary whose monitor has an error to show, or nil.
func (d shardDiagnosis) troubledCandidate() *shard.HostRow {
	for _, h := range d.candidates() {
		if trouble, _ := probeTrouble(h); trouble != "" {
			return h
		}
	}
	return nil
}

// blameProbe continues the headline with the error of that host, and adds its step. It reports whether there is one.
func (d shardDiagnosis) blameProbe(f *Finding, conjunction string) bool {
	h := d.troubledCandidate()
	if h == nil {
		return false
	}
	trouble, step := probeTrouble(h)
	f.Headline += conjunction + trouble
	f.names = []string{string(h.Host)}
	f.step("%s", step)
	return true
}

// quoteProbes adds the errors that the headline lacks.
func (d shardDiagnosis) quoteProbes(f *Finding) {
	for _, h := range d.candidates() {
		if words := monitor.Gist(h.MonitorErr); !strings.Contains(f.Headline, words) {
			f.fact("The last error for %s: %s.", h.Host, words)
		}
	}
}
