package logfaults

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyFaultsOfThisProcessAreKept(t *testing.T) {
	for line, want := range map[string]int{
		`{"level":"warn","error":"a: connect: cannot assign requested address (SQLSTATE 57P03)"}`:  1,
		`{"level":"warn","error":"write a.state: no space left on device"}`:                        1,
		`{"level":"error","error":"open a.state: permission denied","count":1}`:                    1,
		`{"level":"error","message":"reload failed"}`:                                              0,
		`{"level":"warn","error":"connect: connection refused","count":9}`:                         0,
		`{"level":"warn","error":"could not write init file: No space left on device"}`:            0,
		`{"level":"warn","error":"database \"a: no space left on device\" does not exist"}`:        0,
		`{"level":"warn","error":"dial tcp [::1]:5432: connect: cannot assign requested address"}`: 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			var log Collector
			for range 2 {
				_, _ = log.Write([]byte(line))
			}
			if got := log.Recent(); len(got) != want {
				t.Errorf("%s: %v", line, got)
			}
			time.Sleep(ReportDuration)
			if len(log.Recent()) > 0 {
				t.Errorf("%s does not expire", line)
			}
		})
	}
}
