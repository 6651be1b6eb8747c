package matrix

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/try"
)

// A run goes on where an earlier one with the same settings ended; cells without a result are played again.
func TestResume(t *testing.T) {
	o := small()
	s := store{filepath.Join(t.TempDir(), "out")}
	r, err := s.load(o.settings(), false)
	if err != nil || len(r.Cells) != 0 {
		t.Fatal(r, err)
	}
	r.put(played().Cells[0])
	r.put(&Cell{Arm: arm.Control, Event: world.KindCrash, Repeat: 1, Error: "no disk"})
	try.Must(t, s.save(r))
	r, err = s.load(o.settings(), false)
	if err != nil || len(r.Cells) != 2 || !reflect.DeepEqual(r.Cells[0], played().Cells[0]) {
		t.Fatalf("%+v %v", r, err)
	}
	again := &run{o: &o, report: r}
	if todo := again.repeats(arm.Fencepost, world.KindCrash); len(todo) != 0 {
		t.Errorf("played again: %v", todo)
	}
	if todo := again.repeats(arm.Control, world.KindCrash); !reflect.DeepEqual(todo, []int{1}) || again.missing() != 1 {
		t.Errorf("the cell without a result: %v", todo)
	}
	r.put(played().Cells[1])
	if len(r.Cells) != 2 || r.Cells[1].Error != "" {
		t.Errorf("the new cell is not in the place of the old one: %+v", r.Cells)
	}
}

func TestOtherSettings(t *testing.T) {
	o := small()
	s := store{t.TempDir()}
	try.Must(t, s.save(played()))
	o.Synchronous = false
	if _, err := s.load(o.settings(), false); !errors.Is(err, errOtherSettings) {
		t.Error(err)
	}
	if r, err := s.load(o.settings(), true); err != nil || len(r.Cells) != 0 {
		t.Error("anew:", r, err)
	}
	try.Must(t, os.WriteFile(filepath.Join(s.dir, reportFile), []byte("{"), 0o644))
	if _, err := s.load(o.settings(), false); err == nil || !strings.Contains(err.Error(), reportFile) {
		t.Error(err)
	}
}

func TestOptions(t *testing.T) {
	if o := DefaultOptions(); o.check() != nil || o.warm() != 0 || o.pool() != 20 || o.repeats(arm.Control) != 5 || o.repeats(arm.Direct) != 2 {
		t.Errorf("%+v %v", o, o.check())
	}
	o := DefaultOptions()
	o.Mode, o.Others = Session, 0
	if o.warm() != 60 || o.pool() != 60 || o.repeats(arm.Direct) != 5 {
		t.Errorf("session mode: %d %d %d", o.warm(), o.pool(), o.repeats(arm.Direct))
	}
	if o.limit(world.KindSlow) != time.Minute || o.limit(world.KindCrash) != 10*time.Second {
		t.Error("limits")
	}
	for name, change := range map[string]func(*Options){
		"no event": func(o *Options) { o.Events = []string{"earthquake"} }, "no arm": func(o *Options) { o.Arms = []string{"third"} },
		"mode": func(o *Options) { o.Mode = "statement" }, "clients": func(o *Options) { o.Clients = 0 }, "PostgreSQL": func(o *Options) { o.PostgreSQL = "9.6" },
		"nothing to do": func(o *Options) { o.Arms = nil }, "per event": func(o *Options) { o.PerEvent = 0 },
	} {
		o := DefaultOptions()
		change(&o)
		if err := o.check(); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
