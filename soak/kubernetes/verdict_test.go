package kubernetes

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"fencepost/soak/ledger"
)

func seconds(from, to int64) period { return period{time.Unix(from, 0), time.Unix(to, 0)} }

// sample is a stage in which all went well. Its primary or a pod stopped between the seconds 10 and 12.
type sample struct {
	*record
	book  *ledger.Book
	found ledger.Found
	write ledger.Key
}

func newSample(s stage) sample {
	made := sample{record: &record{kind: "Deployment"}, book: ledger.NewBook(), found: ledger.Found{}}
	made.begin(s, time.Unix(0, 0))
	made.noteShutdown(seconds(10, 12))
	made.addRequest(request{client: "pool", period: seconds(1, 2)})
	for range 2 {
		made.write = made.book.Begin(0, 1, 1)
		made.book.Set(made.write, ledger.Present)
		made.found[made.write] = ledger.Rows{Count: 1, Of: 1}
	}
	return made
}

func failing(during period) func(sample) {
	return func(s sample) { s.addRequest(request{client: "pool", period: during, err: errors.New("broken")}) }
}

func alerting(name string, state alertState) func(sample) {
	return func(s sample) { s.addAlert(alert{name, state}) }
}

func allStagesBut(names ...string) (others []string) {
	for _, s := range allStages {
		if !slices.Contains(names, s.name) {
			others = append(others, s.name)
		}
	}
	return others
}

func TestVerdictCatchesEachFault(t *testing.T) {
	always := allStagesBut()
	unlessSessionsEnd := allStagesBut("delete-all")
	unlessSomethingStops := allStagesBut("force-delete", "delete-all", "failover", "move", "url", "pgbouncer")
	for _, c := range []struct {
		name     string
		fault    func(sample)
		caughtIn []string
		says     string
	}{
		{"none", func(sample) {}, nil, ""},
		{"failure before the shutdown", failing(seconds(8, 9)), unlessSessionsEnd, "1 requests failed"},
		{"failure at its start", failing(seconds(9, 11)), unlessSomethingStops, "broken"},
		{"failure at its end", failing(seconds(11, 13)), unlessSomethingStops, "broken"},
		{"failure after it", failing(seconds(13, 14)), unlessSessionsEnd, "broken"},
		{"lost write", func(s sample) { delete(s.found, s.write) }, always, string(ledger.Lost)},
		{"doubled write", func(s sample) { s.found[s.write] = ledger.Rows{Count: 2, Of: 1} }, always, string(ledger.Doubled)},
		{"denied write", func(s sample) { s.book.Set(s.write, ledger.Absent) }, always, string(ledger.Revived)},
		{"firing alert", alerting("FencepostCommitsLost", firing), always, "FencepostCommitsLost was firing"},
		{"no primary for a moment", alerting("FencepostNoPrimary", pending), nil, ""},
		{"no primary for long", alerting("FencepostNoPrimary", firing), allStagesBut("move"), "was firing"},
		{"no primary afterwards", alerting("FencepostNoPrimary", outlasting), always, "still active"},
		{"differing settings", alerting("FencepostWriteSettingsDiffer", pending), []string{"hosts"}, "was pending"},
		{"repeated finding", func(s sample) {
			s.addProblem("a container was restarted")
			s.addProblem("a container was restarted")
		}, always, "restarted"},
	} {
		for _, stage := range allStages {
			s := newSample(stage)
			c.fault(s)
			s.addLedger(s.book, s.found)
			got := s.problems()
			isRight := len(got) == 0
			if slices.Contains(c.caughtIn, stage.name) {
				isRight = len(got) == 1 && strings.Contains(got[0], c.says)
			}
			if !isRight {
				t.Errorf("%s in %s: the problems are %q", c.name, stage.name, got)
			}
		}
	}
}

func TestRunWithoutWritesFails(t *testing.T) {
	s := newSample(allStages[0])
	s.addLedger(ledger.NewBook(), ledger.Found{})
	if got := s.problems(); len(got) != 1 || !strings.Contains(got[0], "no acknowledged write") {
		t.Errorf("the problems are %q", got)
	}
}

func TestReportSaysHowFarTheRunCame(t *testing.T) {
	planned := stagesOf([]string{"hosts", "scale", "evict"})
	s := newSample(planned[0])
	s.finish(time.Unix(30, 0))
	s.begin(planned[1], time.Unix(30, 0))
	failing(seconds(31, 32))(s)
	s.finish(time.Unix(40, 0))
	s.begin(planned[2], time.Unix(40, 0))

	report := strings.Join(strings.Fields(s.report(planned)), " ")
	for _, row := range []string{"install passed 30 1 0 0 1000", "hosts FAILED 10 1 1 1 1000", "scale NOT COMPLETED", "evict not run"} {
		if !strings.Contains(report, row) {
			t.Errorf("the report lacks %q: %s", row, report)
		}
	}
}
