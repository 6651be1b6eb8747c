package cluster

import (
	"bytes"
	"testing"
	"time"
)

func TestSummariesArriveAndExpire(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(21), 12, nil)
		defer closeAll(proxies[1:])
		eventually(t, 30*time.Second, "all see all", func() bool { return whole(proxies) })
		longest := bytes.Repeat([]byte("abc"), MaxSummaryBytes/3)
		allHave := func(when string, want []byte) {
			time.Sleep(100 * time.Millisecond)
			for _, p := range proxies[1:] {
				if got := p.row("m0").Summary; got != string(want) {
					t.Errorf("%s: %s has %d bytes, want %d", when, p.cfg.Member, len(got), len(want))
				}
			}
		}
		proxies[0].send(&PublishSummary{longest})
		allHave("at first", longest)
		time.Sleep(SummaryTTL)
		allHave("after silence", nil)
		proxies[0].send(&PublishSummary{[]byte("short")})
		allHave("after a new one", []byte("short"))
		proxies[0].close()
		allHave("after its goodbye", nil)
	})
}

func TestOldPartsDoNotRenewASummary(t *testing.T) {
	var h summaryAssembler
	began := time.Now()
	h.addPart(began, summaryPart{sequence: 2, count: 1, text: []byte("new")})
	for _, p := range []summaryPart{{sequence: 2, count: 1}, {sequence: 1, count: 1}, {sequence: 3, count: 2}, {sequence: 4, index: 1, count: 2}} {
		p.text = []byte("other")
		h.addPart(began.Add(time.Second), p)
	}
	if h.text != "new" || !h.at.Equal(began) {
		t.Errorf("%q after %v", h.text, h.at.Sub(began))
	}
}
