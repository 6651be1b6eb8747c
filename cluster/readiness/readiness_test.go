package readiness

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// offer reads "primaries/standbys/closed", with a letter for each name.
func offer(text string) ServiceOffer {
	var rows [][]string
	for part := range strings.SplitSeq(text, "/") {
		rows = append(rows, strings.Split(part, ""))
	}
	return DecodeServiceOffer(append(rows, nil, nil))
}

func TestDecide(t *testing.T) {
	for _, c := range []struct {
		name, own, other string
		unready, sendsOn bool
	}{
		{"the other has all", "b/ab/", "ab/ab/", true, true},
		{"it has lost the primary too", "b/ab/", "b/ab/", false, false},
		{"it has lost another primary", "b//", "a//", false, true},
		{"it lacks a standby", "/a/", "a//", false, true},
		{"it has paused the database", "//", "a//d", false, false},
		{"it has paused another database", "//", "a//e", false, true},
		{"both have paused another database", "//e", "a//e", true, true},
		{"its answer is too short", "//", "a", false, false},
		{"the primary is back", "a//", "a//", false, false},
	} {
		v := Decide(offer(c.own), []string{"a"}, []Peer{{"other", DecodeServiceOffer(offer(c.other).EncodeRows())}})
		sendsOn := v.AlternativeMemberFor("a", "d") == "other"
		if v.Unready != c.unready || sendsOn != c.sendsOn || v.AlternativeMemberFor("b", "d") != "" {
			t.Errorf("%s: %+v", c.name, v)
		}
	}
}

// Whatever the members answer, a ready one serves all that an unready one does.
func FuzzFleetStaysReady(f *testing.F) {
	f.Add("a// b//")
	f.Add("ab// bc// ac//")
	f.Add("// a/a/d ab/a/ ab/a/ /b/ a")
	f.Fuzz(func(t *testing.T, fleet string) {
		var members []Peer
		for text := range strings.FieldsSeq(fleet[:min(len(fleet), 200)]) {
			members = append(members, Peer{text, offer(text)})
		}
		isUnready := func(m Peer) bool { return Decide(m.ServiceOffer, []string{"a", "b", "c"}, members).Unready }
		ready := slices.DeleteFunc(slices.Clone(members), isUnready)
		for _, m := range members {
			if !slices.ContainsFunc(ready, func(n Peer) bool { return n.covers(m.ServiceOffer) }) {
				t.Fatalf("no ready member replaces %s", m.Name)
			}
		}
	})
}

// Each letter is a second: nobody has the primary (.), only others have checked it (o), their last check is still recent (-), or all
// have it (+). An X in want says that the loss counts.
func TestWatch(t *testing.T) {
	for _, c := range []struct {
		name, course, want string
		staysElected       bool
	}{
		{"a route that refuses", "+ooooooo+", "______XX_", false},
		{"a route that drops", "+ooooooooooooo+", "____________XX_", true},
		{"the monitor reconnects", "+ooooooooooo+", "_____________", true},
		{"a failover that others see first", "+---.....oooo+", "______________", false},
		{"others lose it a little later", "+oo----..ooo+", "_____________", false},
		{"others lose it much later", "+oooooo..ooo+", "______X______", false},
		{"two short losses", "+oooo+oooo+", "___________", false},
	} {
		var w LocalLossDetector
		var got strings.Builder
		loss := PrimaryLoss{Shard: "a"}
		for i, event := range c.course {
			now := time.Unix(int64(i), 0)
			switch event {
			case '.':
				loss.SeenByOthersAt = time.Time{}
			case 'o', '+':
				loss.SeenByOthersAt = now
			}
			var losses []PrimaryLoss
			if event != '+' {
				losses = []PrimaryLoss{loss}
			} else if c.staysElected {
				loss.LastAnswerAt = now
			}
			got.WriteByte("_X"[len(w.Update(now, losses))])
		}
		if got.String() != c.want {
			t.Errorf("%s: %s, want %s", c.name, &got, c.want)
		}
	}
}

func TestAnotherMemberJudgesReadiness(t *testing.T) {
	for _, c := range []struct {
		name    string
		offer   ServiceOffer
		other   string
		isReady bool
	}{
		{"it has all", ServiceOffer{Primaries: []string{"a"}}, "a//", true},
		{"it is in a failover", ServiceOffer{}, "a//", true},
		{"it has lost the primary", ServiceOffer{Lost: []string{"a"}}, "a//", false},
		{"the other has lost it too", ServiceOffer{Lost: []string{"a"}}, "//", true},
		{"each has lost another primary", ServiceOffer{Primaries: []string{"b"}, Lost: []string{"a"}}, "a//", true},
		{"it is stopping or stuck", ServiceOffer{Primaries: []string{"a"}, IsUnfit: true}, "a//", false},
	} {
		received := DecodeServiceOffer(c.offer.EncodeRows())
		if got := received.IsReadyAmong([]Peer{{"itself", received}, {"other", offer(c.other)}}); got != c.isReady {
			t.Errorf("%s: ready is %v", c.name, got)
		}
	}
}
