package querystats

import "testing"

func TestNotableShareOfErrorsBreaksAStatement(t *testing.T) {
	for _, c := range []struct {
		code     string
		every    int
		isBroken bool
	}{
		{"40P01", 20, true}, {"40P01", 200, false},
		{"40001", 3, true}, {"40001", 20, false},
		{"23505", 1, true}, {"23505", 2, false},
	} {
		table := newTable()
		isBroken := false
		for i := range 1000 {
			k := begin(table, 0)
			k.send(0, "Qupdate t set v = 1|")
			if i%c.every == 0 {
				k.answer(1, "EC"+c.code+"||", "ZI")
			} else {
				k.answer(1, "C", "ZI")
			}
			isBroken = isBroken || k.TakeFailingStatement() != nil
		}
		if isBroken != c.isBroken {
			t.Errorf("%+v: got %v", c, isBroken)
		}
	}
}
