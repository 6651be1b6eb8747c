package catalogcache

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestStormOfDDLIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := newWatch(), newWatch()
		var messages atomic.Int64
		here.registry.SetBroadcastFunc(func(message []string) {
			messages.Add(1)
			there.registry.ApplyPeerDDL(time.Now(), message)
		})
		here.BroadcastDDL(RanDDL)
		if there.InvalidationCount() != 1 {
			t.Fatal("the first message has waited")
		}
		for i := range 5000 {
			here.registry.GetOrCreate("main", strconv.Itoa(i)).BroadcastDDL(RanDDL)
			time.Sleep(time.Millisecond)
		}
		here.BroadcastDDL(RanMinorDDL)
		time.Sleep(2 * messageGap)
		if n := messages.Load(); n > messageBurst+52 {
			t.Errorf("%d messages in 5.2 s", n)
		}
		if there.MinorDDLCount.Load() != 1 || there.InvalidationCount() != 1 {
			t.Errorf("%d drops and %d outdatings have arrived, want one of each", there.MinorDDLCount.Load(), there.InvalidationCount())
		}
	})
}

// A message makes no watch, concerns only the databases that it names, and is not passed on.
func FuzzHear(f *testing.F) {
	for _, seed := range []string{"", "main,app,1", "main,app,255,main", "main,app,-1,other,app,2", "main,other,4"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, texts string) {
		w := newWatch()
		w.registry.SetBroadcastFunc(func([]string) { t.Error("the message was passed on") })
		w.registry.ApplyPeerDDL(start, strings.Split(texts, ","))
		if len(w.registry.watches) != 1 {
			t.Error("the message has made a watch")
		}
		if w.InvalidationCount()+w.MinorDDLCount.Load() > 0 && !strings.Contains(texts, "main,app,") {
			t.Error("the message has reached another database")
		}
	})
}
