package election

import (
	"fmt"
	"strings"
	"time"

	"fencepost/test/kit/script"
)

// sourceEvent reads the lines about sources; nil for any other. A source is called MANAGER[+VARIANT]; +lock reads the lock, +trails trails, webhook pushes.
//
//	sources NAME... [ttl=30s] [hint]
//	told NAME names HOST | leaving HOST [NEXT] | vacant | abstains   [generation=N] [id=N] [timeline=N] [asked=AGO]
//	silent NAME
func (s *scene) sourceEvent(w *script.Words) Event {
	switch w.Verb {
	case "sources":
		if s.consult.Sources == nil {
			s.consult.Sources = &Sources{}
		}
		s.consult.Config = SourceConfig{TTL: w.Duration("ttl", 30*time.Second), Hint: w.Has("hint")}
		for _, name := range w.All() {
			manager, variant, _ := strings.Cut(name, "+")
			s.consult.Config.List = append(s.consult.Config.List, SourceSpec{name, manager, variant == "lock", name == "webhook", variant == "trails"})
		}
		return s.consult
	case "silent":
		return SourceFailed{w.Next(), "no quorum"}
	case "told":
		n := Notice{Generation: script.Number(w, "generation", uint64(0)), SystemID: script.Number(w, "id", uint64(7)),
			Timeline: script.Number(w, "timeline", uint32(0)), Asked: s.Now.Add(-w.Duration("asked", 0)), Why: "paused"}
		name := w.Next()
		n.Stance = map[string]Stance{"names": Names, "leaving": Leaving, "vacant": Vacant}[w.Next()]
		n.Leader.Name, n.Next.Name = w.Next(), w.Next()
		return Told{name, n}
	}
	return nil
}

// stepWithSources leaves out probes and the ends of doubts. The oracle knows no sources; the invariant here is that they elect no host.
func (s *scene) stepWithSources(ev Event) (lines []string) {
	for _, e := range s.m.Step(s.Now, ev) {
		switch e.(type) {
		case ProbeNow, DoubtOver:
		default:
			lines = append(lines, e.String())
		}
	}
	if why := s.consult.Sources.WhyPaused(s.m); why != "" {
		lines = append(lines, "writes wait: "+why)
	}
	if h := s.m.elected; h != nil && (unfit(s.m, h) != "" || h.rec.Evidence().Timeline != s.m.effectiveFloor()) {
		lines = append(lines, fmt.Sprint("INVARIANT: elected against its evidence: ", h.Host))
	}
	return lines
}
