package connectcheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/safetext"
	"fencepost/internal/tlsconf"
)

// upgradeCheckLimit is the longest that servers and sources which do not answer can delay an upgrade.
const upgradeCheckLimit = 3 * time.Second

const certificateAdvice = "Replace the server's certificate, or correct server_tls_ca_file, which must have the root CA (docs/tls.md)"

// RefusedCertificates makes a TLS handshake with each server whose certificate the settings verify, and returns an error that names those
// which are refused. It blocks for at most upgradeCheckLimit, and ignores every other failure, so that a server which is down or slow does
// not prevent an upgrade.
func RefusedCertificates(ctx context.Context, cfg *config.Config) error {
	ctx, cancel := context.WithTimeout(ctx, upgradeCheckLimit)
	defer cancel()
	var check certificateCheck
	var shards guard.Group
	for _, s := range cfg.Shards {
		keeper := &tlsconf.Keeper{Make: tlsconf.Settings.ForServers}
		if err := cfg.ApplyServerTLS(keeper, s); err != nil { // A file has changed since the settings were read.
			return fmt.Errorf("server_tls_%w", err)
		}
		shards.Go(func() { check.tryShard(ctx, cfg, s, keeper) })
	}
	shards.Wait()
	if len(check.refusals) == 0 {
		return nil
	}
	slices.Sort(check.refusals)
	return errors.New(strings.Join(append(slices.Compact(check.refusals), certificateAdvice), "\n"))
}

// certificateCheck is one run of RefusedCertificates.
type certificateCheck struct {
	mu       sync.Mutex // guards refusals; nothing else is done while it is held
	refusals []string
}

// tryShard tries the shard's hosts. If it lists none, it tries those that its sources report.
func (c *certificateCheck) tryShard(ctx context.Context, cfg *config.Config, s *config.Shard, keeper *tlsconf.Keeper) {
	var all guard.Group
	defer all.Wait()
	for _, h := range s.Hosts {
		all.Go(func() { c.note(h.Addr, shakeHands(ctx, h, keeper)) })
	}
	if len(s.Hosts) > 0 {
		return
	}
	for _, from := range cfg.SourcesOf(s) {
		if from.Manager == config.Webhook {
			continue
		}
		all.Go(func() {
			answer, err := source.Ask(ctx, from)
			c.note("source "+from.URL, err)
			for _, m := range answer.Members {
				all.Go(func() { c.note(m.Name, shakeHands(ctx, config.Host{Addr: m.Name}, keeper)) })
			}
		})
	}
}

func (c *certificateCheck) note(subject string, err error) {
	if !tlsconf.IsCertificateRefused(err) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refusals = append(c.refusals, safetext.SanitizeLine(fmt.Sprintf("%s: %v", subject, err)))
}

// shakeHands makes a TLS handshake with a host, if its certificate is verified. It does not log in.
func shakeHands(ctx context.Context, h config.Host, ofShard *tlsconf.Keeper) error {
	name, _ := h.HostPort()
	keeper := ofShard.For(name, h.Addr)
	if network, _ := h.DialAddress(); network == "unix" || !keeper.Mode().Verifies() {
		return nil
	}
	conn, err := dialHost(ctx, h)
	if err != nil {
		return err
	}
	defer conn.Close()
	secured, err := keeper.Secure(ctx, conn, name, tlsconf.Require)
	if err != nil {
		return err
	}
	return secured.Close() // Without a proper end of TLS, the server may log an error.
}
