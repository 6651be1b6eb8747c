package cluster

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"fencepost/cluster/evidence"
	"fencepost/cluster/membership"
)

// metaOfRelease returns the metadata of a member up to version 0.7.
func metaOfRelease(m meta) []byte {
	b := m.encode()
	b[0] = 1
	return b
}

func TestWhichMembersAreTooOld(t *testing.T) {
	of := func(version string) meta { return meta{Boot: evidence.Boot{1}, Member: "m", Version: version} }
	withoutFindings := metaOfRelease(of("1.2.3"))
	withoutFindings[bytes.IndexByte(withoutFindings, flagAlwaysSet)] = 0
	for name, c := range map[string]struct {
		announced []byte
		isTooOld  bool
	}{
		"0.6":                      {metaOfRelease(of("0.6.0-dev+ca2bbea5")), true},
		"0.5":                      {metaOfRelease(of("0.5.0")), true},
		"0.4 under another number": {withoutFindings[:len(withoutFindings)-8], true},
		"0.7":                      {metaOfRelease(of("0.7.0-dev+a2965f67")), false},
		"0.7 under another number": {metaOfRelease(of("10.1.0")), false},
		"0.8 under another number": {of("0.1.0").encode(), false},
	} {
		if m, err := decodeMeta(c.announced); err != nil || m.IsTooOld != c.isTooOld {
			t.Errorf("%s: %+v, %v", name, m, err)
		}
	}
}

func TestTooOldMemberCountsAsMissing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(25), 1, nil)
		defer closeAll(proxies)
		p, at := proxies[0], node{"old@1", memAddr(1)}
		old := meta{Boot: evidence.Boot{7}, Member: "old", Version: "0.6.0-dev"}
		expect := func(when string, state State, isTooOld bool) {
			t.Helper()
			if row := p.row("old"); row.State != state || row.IsTooOld != isTooOld || p.describe().Alive != 1 {
				t.Errorf("%s: %+v", when, row)
			}
		}
		time.Sleep(time.Second)
		p.send(&nodeSeen{at, metaOfRelease(old)})
		expect("after its join", Dead, true)
		time.Sleep(rememberGone + membership.EntryTTL)
		expect("after hours", Dead, true)
		if logged := p.logs.String(); strings.Count(logged, "fleet: member too old") != 1 {
			t.Error(logged)
		}
		if answers := p.operate("ANY", time.Second); len(answers) != 1 {
			t.Errorf("it was asked: %+v", answers)
		}

		request, _ := (&message{kind: requestMessage, from: old.Boot, to: p.cfg.Boot, number: 1, left: time.Second, verb: "PAUSE"}).encode()
		p.send(&received{request, time.Now()})
		time.Sleep(time.Second)
		if has(p.office, func(o *Operation) bool { return o.From == "old" }) {
			t.Error("its request was served")
		}

		old.Draining = true
		p.send(&nodeSeen{at, metaOfRelease(old)})
		expect("while it stops", Dead, true)
		goodbye, _ := (&message{kind: farewellMessage, from: old.Boot, to: p.cfg.Boot, number: 2}).encode()
		p.send(&received{goodbye, time.Now()})
		p.send(&nodeSeen{at, metaOfRelease(old)})
		expect("after its goodbye", Left, false)

		time.Sleep(time.Second)
		old.Boot, old.Draining = evidence.Boot{8}, false
		p.send(&nodeSeen{node{"old@2", at.addr}, metaOfRelease(old)})
		expect("after its restart", Dead, true)
		p.send(&nodeGone{"old@2"})
		expect("after its crash", Dead, false)
	})
}
