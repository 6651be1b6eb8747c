package matrix

import (
	"testing"
	"time"

	"fencepost/soak/matrix/world"
)

func TestTimeWithoutAWriterCountsOnlyDuringTheEvent(t *testing.T) {
	// The cell begins with a minute in which the observer has written nothing.
	began := time.Now().Add(-time.Minute)
	w, err := world.Start(t.Context(), world.Config{Standbys: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	})
	timing := world.Timing{Demoted: 2 * world.NoWriterLeast}
	event, err := world.EventNamed(world.KindDemote, timing).Run(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}

	v := view{began: began, ended: time.Now(), occurrence: event, world: w}
	length := event.Ended.Sub(event.Began)
	if got := v.truth().NoWriter; got < world.NoWriterLeast || got > length {
		t.Errorf("no writer for %v, in an event of %v that had no primary for at least %v", got, length, timing.Demoted)
	}
}
