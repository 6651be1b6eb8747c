package diagnosis

import (
	"fmt"
	"testing"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/shard"
	"fencepost/actors/shard/story"
	"fencepost/cluster"
	"fencepost/cluster/configdrift"
	"fencepost/internal/pgerr"
	"fencepost/internal/role"
	"fencepost/internal/senterrors"
)

// fleetSeenBy is the survey of a healthy member, to which the others have sent these summaries.
func fleetSeenBy(self, size int, sent map[int]MemberSummary) *introspect.Snapshot {
	d := &cluster.Description{Alive: size}
	for i := 1; i <= size; i++ {
		row := cluster.MemberRow{Member: fmt.Sprintf("m%02d", i), Self: i == self, Version: "1"}
		if summary, ok := sent[i]; ok && !row.Self {
			row.Summary = string(summary.Encode())
		}
		d.Members = append(d.Members, row)
	}
	return &introspect.Snapshot{At: time.Now(), Fleet: d}
}

func headlinesOf(s *introspect.Snapshot) (text string) {
	for _, f := range Diagnose(s).Findings {
		text += fmt.Sprintf("%s: %s\n", f.Severity(), f.Headline)
	}
	return text
}

func TestEveryMemberHasTheSameHeadlines(t *testing.T) {
	t.Parallel()
	sent := map[int]MemberSummary{}
	suffer := func(i int, s *introspect.Snapshot) *introspect.Snapshot {
		s.IsSuspended = i == 7
		if i%2 == 0 {
			s.LoopsError = fmt.Sprint("loop ", i, " is silent")
		}
		return s
	}
	for i := 1; i <= 12; i++ {
		sent[i] = SummarizeForFleet(suffer(i, fleetSeenBy(i, 12, nil)))
	}
	const want = "warning: On m02, m04, m06 and 3 more: An event loop is stuck or overloaded\n" +
		"warning: On m07: The process is suspended, so all its clients wait\n"
	for i := 1; i <= 12; i++ {
		if got := headlinesOf(suffer(i, fleetSeenBy(i, 12, sent))); got != want {
			t.Errorf("member %d:\n%s", i, got)
		}
	}
}

func TestManyFindingsAboutUnknownShardsFit(t *testing.T) {
	t.Parallel()
	ill := fleetSeenBy(2, 3, nil)
	for i := range 500 {
		ill.Shards = append(ill.Shards, introspect.ShardStatus{ShardReply: ask.ShardReply{Name: fmt.Sprint("s", i)}})
	}
	summary := SummarizeForFleet(ill)
	if n := len(summary.Encode()); n > cluster.MaxSummaryBytes {
		t.Errorf("%d bytes", n)
	}
	has(t, headlinesOf(fleetSeenBy(1, 3, map[int]MemberSummary{2: summary})), "critical: On m02: Shard s0 does not answer", "notice: Member m02 has 4")
}

func TestAnotherMembersTextStaysOneLine(t *testing.T) {
	t.Parallel()
	const odd = "a\x1b[2J\nb\u202e"
	summary := MemberSummary{Console: introspect.ConsoleAddress{Host: odd}, Findings: []FindingSentToFleet{{Shard: odd, Headline: odd, Facts: []string{odd}, Steps: []string{odd}}}}
	s := fleetSeenBy(1, 2, map[int]MemberSummary{2: summary})
	s.Fleet.Members[1].Member = odd
	d := Diagnose(s)
	f := d.Findings[0]
	has(t, fmt.Sprint(d.Consoles, f.Shard, f.Headline, f.Facts, f.Steps), "a [2J b", "!\x1b", "!\n", "!\u202e")
}

func TestOthersLearnOfARefusedLoginWithoutItsWords(t *testing.T) {
	t.Parallel()
	refusal := &introspect.ErrorDetails{Code: pgerr.InvalidPassword, Message: "a login trigger says hush", MayQuoteData: true}
	ill := fleetSeenBy(2, 3, nil)
	ill.Pools = []*introspect.PoolStatus{{Key: app, Spec: &introspect.PoolSettings{Shard: "main"},
		Stall: introspect.PoolQueueStatus{Clients: 1, Longest: time.Minute, Why: refusal, LoginError: refusal}}}
	has(t, string(SummarizeForFleet(ill).Encode()), "SQLSTATE 28P01", "The server refuses the password", "!hush")
}

func TestRoutineIsOnlyANotice(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(1, 3, nil)
	s.Fleet.Members[1].Draining = true
	values := []configdrift.ValueGroup{{Text: "hold", Members: []string{"m01", "m03"}}, {Text: "follow", Members: []string{"m02"}}}
	s.Fleet.Differences = []configdrift.Difference{{Key: "fencepost.reads", Values: values, Since: s.At}}
	has(t, headlinesOf(s), "A shutdown is under way on m02", "settings differ", "!warning", "!critical")
	s.At = s.At.Add(configdrift.RolloutGrace)
	has(t, headlinesOf(s), "warning: The members' settings differ: reads")
	s.Fleet.Differences = append(s.Fleet.Differences, configdrift.Difference{Key: "shards.main.on_promotion", Values: values, Since: s.At})
	has(t, headlinesOf(s), "warning: The members' settings differ: reads")
	s.At = s.At.Add(configdrift.RolloutGrace)
	has(t, headlinesOf(s), `warning: The members' settings differ: shards.main.on_promotion is "follow" on m02, but "hold" on m01 and m03`)
}

func TestNoPromotionWhileAnotherMemberReachesThePrimary(t *testing.T) {
	t.Parallel()
	var standby shard.HostRow
	standby.Last.Verdict = role.InRecovery
	for age, want := range map[time.Duration]string{time.Second: "!promote a standby", time.Minute: "promote a standby"} {
		s := fleetSeenBy(1, 3, nil)
		s.Shards = []introspect.ShardStatus{{ShardReply: ask.ShardReply{Name: "main", Row: &shard.Row{Name: "main", Hosts: []shard.HostRow{standby}}}}}
		s.Fleet.Evidence = []cluster.EvidenceRow{{Shard: "main", Member: "m02", Elected: true, Age: age, Observation: role.Observation{Verdict: role.Writable}}}
		has(t, fmt.Sprint(Diagnose(s).Findings[0].Steps), want)
	}
}

func TestTheConsoleIsThatOfTheFirstStep(t *testing.T) {
	t.Parallel()
	blocked := MemberSummary{Findings: []FindingSentToFleet{{Steps: []string{"Any words about the console of member m03."}, ConsoleAt: "m02"}}}
	for self := 1; self <= 2; self++ {
		has(t, fmt.Sprint(Diagnose(fleetSeenBy(self, 3, map[int]MemberSummary{3: blocked})).Consoles), "member m02", "!m03")
	}
}

func TestTooOldMembersAreNamedAndTold(t *testing.T) {
	t.Parallel()
	for alive, names := range map[int]string{2: "m03", 1: "m02"} {
		s := fleetSeenBy(1, 3, nil)
		s.Fleet.Alive = alive
		for i := alive; i < 3; i++ {
			s.Fleet.Members[i].State = cluster.Dead
			s.Fleet.Members[i].IsTooOld = true
		}
		has(t, headlinesOf(s), "warning: The version of Fencepost on "+names, "is too old", "!no answer", "!cut off")
		has(t, fmt.Sprint(Diagnose(s).Consoles), "!cannot join")
		has(t, string(SummarizeForFleet(s).Encode()), "is too old for this fleet", "0.7.0", `"NamesConsoles":true`)
	}
}

func TestAStartIsOnlyANotice(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(1, 1, nil)
	s.Fleet.Unknown = 2
	s.Fleet.Members[0].Since = s.At
	s.Shards = []introspect.ShardStatus{{ShardReply: ask.ShardReply{Name: "main", Row: &shard.Row{Name: "main", Hosts: make([]shard.HostRow, 1)}}}}
	has(t, headlinesOf(s), "notice: This process is starting", "!critical")
	s.At = s.At.Add(startupGracePeriod)
	has(t, headlinesOf(s), "is cut off", "has no primary")
}

func TestShutdownIsRoutineWhileAnotherMemberServes(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(2, 2, nil)
	s.IsDraining = true
	var log senterrors.Log
	for range minRoutineErrorCount {
		log.Add(senterrors.Recipient{User: "app", Shard: "main"}, pgerr.Shutdown())
	}
	s.Errors = log.Recent()
	has(t, headlinesOf(s), "notice: A shutdown is under way on m02", "!warning")
	s.Fleet.Members[0].Draining = true
	has(t, headlinesOf(s), "warning: This process is draining", "!notice")
}

func TestRefusalAtOneMemberNamesBothCauses(t *testing.T) {
	t.Parallel()
	var log senterrors.Log
	for range minRoutineErrorCount {
		log.Add(senterrors.Recipient{User: "bob"}, pgerr.CertificateFailed("bob", false))
	}
	s := fleetSeenBy(1, 2, nil)
	s.Errors = log.Recent()
	summary := SummarizeForFleet(s)
	has(t, summary.Findings[0].Steps[0], "If it fails there too, correct the client")
	s.Fleet.Members[1].Summary = string(summary.Encode())
	has(t, SummarizeForFleet(s).Findings[0].Steps[0], "!another member")
}

func TestAHostsNameMakesNoSwitchover(t *testing.T) {
	t.Parallel()
	old := shard.HostRow{Late: true}
	old.Host = "switchover-test:5432"
	old.Last.Verdict = role.Writable
	move := story.Story{Elected: time.Now(), Events: []story.Event{{Kind: story.NoPrimary, Text: "switchover-test:5432 does not answer"}}}
	move.From.Host = string(old.Host)
	move.To.Host = "db2:5432"
	s := &introspect.Snapshot{At: time.Now(), Shards: shardsOf(&shard.Row{View: shard.View{Elected: move.To.Host}, Hosts: []shard.HostRow{old}})}
	s.Shards[0].Stories = []story.Story{move}
	has(t, headlinesOf(s), "has failed over", "!switched over")
}

func TestOddNamesSurviveInCommands(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"this one": `RESUME "this one";`, `a";b`: `RESUME "a"";b";`, "fleet": `RESUME "fleet";`} {
		paused := MemberSummary{Findings: []FindingSentToFleet{{Steps: []string{howToResume(name, []introspect.ActivePause{{Database: name}})}}}}
		has(t, Diagnose(fleetSeenBy(1, 2, map[int]MemberSummary{2: paused})).Findings[0].Steps[0], want+" on the admin console of member m02")
	}
}

func TestStepsCoverTheOtherMembersToo(t *testing.T) {
	t.Parallel()
	var log senterrors.Log
	for range minRoutineErrorCount {
		log.Add(senterrors.Recipient{User: "bob"}, pgerr.AuthDatabaseDisabled("all users"))
	}
	s := fleetSeenBy(1, 2, nil)
	s.Errors = log.Recent()
	summary := SummarizeForFleet(s)
	has(t, summary.Findings[0].Steps[0], `ENABLE "all users";`)
	s.Fleet.Members[1].Summary = string(summary.Encode())
	has(t, fmt.Sprint(Diagnose(s).Findings[0]), "remains on m02")
}

func TestPartsOfAStoppingMemberMayBeSilent(t *testing.T) {
	t.Parallel()
	s := fleetSeenBy(2, 2, nil)
	s.IsDraining = true
	s.LoopsError = "no answer"
	s.Shards = []introspect.ShardStatus{{ShardReply: ask.ShardReply{Name: "main"}}}
	has(t, headlinesOf(s), "notice: A shutdown is under way on m02", "!warning", "!critical")
}
