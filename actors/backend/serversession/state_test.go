package serversession

import (
	"slices"
	"strings"
	"testing"

	"fencepost/internal/state"
)

func begun(login LoginInfo) *State {
	s := new(State)
	login.Params = map[string]string{"TimeZone": "UTC", "is_superuser": "off"}
	s.Init(DefaultTrackedParams, login)
	return s
}

func settings(name, value string) state.Settings {
	return state.MakeSettings([]state.Setting{{Name: name, Value: value}})
}

func TestResidueStaysForeignUntilItIsRemoved(t *testing.T) {
	s := begun(LoginInfo{})
	s.ChangeClient(1)
	s.NoteLeftovers(SequenceValues|RandomSeed, false)
	if s.EarlierClientLeftovers() != 0 {
		t.Fatalf("a client's own residue counts as foreign: %b", s.EarlierClientLeftovers())
	}
	s.ChangeClient(2)
	s.NoteEarlierLeftoversRemoved(RandomSeed)
	s.ChangeClient(1)
	if s.EarlierClientLeftovers() != SequenceValues || s.LastClientLeftovers() != 0 {
		t.Errorf("after another client: foreign %b, own %b; want only foreign sequence values", s.EarlierClientLeftovers(), s.LastClientLeftovers())
	}
}

func TestAResetCountsOnlyForWhatItRemoves(t *testing.T) {
	const all = UntrackedSettings | SequenceValues | ConstantFoldedPlans | RandomSeed | IrremovableState
	for _, c := range []struct {
		reset         string
		left          Leftovers
		keepsSettings bool
	}{
		{"", all, true},
		{"SELECT 1", all, true},
		{"reset all", all &^ UntrackedSettings, false},
		{"DISCARD SEQUENCES", all &^ SequenceValues, true},
		{"DISCARD ALL", RandomSeed | IrremovableState, false},
	} {
		s := begun(LoginInfo{})
		s.NoteSettings(settings("work_mem", "1GB"), 0)
		s.NoteLeftovers(all, false)
		s.NoteCleanedUp(c.reset)
		s.ChangeClient(2)
		if _, has := s.UnreportedSettings().Value("work_mem"); s.EarlierClientLeftovers() != c.left || has != c.keepsSettings {
			t.Errorf("%q: residue %b, work_mem set %v; want %b, %v", c.reset, s.EarlierClientLeftovers(), has, c.left, c.keepsSettings)
		}
	}
}

func TestLeftoversAreDueUntilACleanupHasEnded(t *testing.T) {
	s := begun(LoginInfo{})
	if sql := s.CleanupSQL(false); sql != "" {
		t.Errorf("a new session gets %q", sql)
	}
	s.NoteLeftovers(0, true)
	s.NoteListening()
	s.NoteLeftovers(0, false)
	sql := s.CleanupSQL(true)
	for _, part := range []string{state.ResetSessionSQL, "DEALLOCATE ALL", "UNLISTEN *"} {
		if !strings.Contains(sql, part) {
			t.Errorf("%q lacks %q", sql, part)
		}
	}
	s.NoteCleanedUp(sql)
	if sql := s.CleanupSQL(false); sql != "" {
		t.Errorf("a clean session gets %q", sql)
	}
}

func TestSettingsOfLoginTriggersAreSetAgainAfterAReset(t *testing.T) {
	s := begun(LoginInfo{SetByTriggers: settings("timezone", "UTC")})
	got := DefaultTrackedParams.SetStatements(s.ParamsAfterReset(), s.LoginDefaults().Tracked)
	if !slices.Equal(got, []string{"SET TimeZone='UTC'"}) {
		t.Errorf("after RESET ALL the server gets %q", got)
	}

	s = begun(LoginInfo{SetByTriggers: settings("app.tenant", "7")})
	s.NoteCleanedUp("RESET app.tenant")
	if !s.EarlierClientLeftovers().Has(UntrackedSettings) {
		t.Error("an unknown reset query leaves the triggers' settings trusted")
	}
}

func TestStateThatCannotBePutBackForbidsAReset(t *testing.T) {
	s := begun(LoginInfo{ResetConstraints: ResetConstraints{CannotBeReset: true}})
	for reset, want := range map[string]bool{"": true, "UNLISTEN *": true, "DISCARD ALL": false} {
		if s.IsUsableAfterReset(reset) != want {
			t.Errorf("survives %q: want %v", reset, want)
		}
	}
}

func TestDiscardAllWorksInASessionThatHasBecomeReadOnly(t *testing.T) {
	s := begun(LoginInfo{})
	if queries := s.QueriesBeforeReset("DISCARD ALL"); queries != nil {
		t.Errorf("a session that can write gets %q", queries)
	}
	if s.NoteParameterStatus([]byte(ReadOnlyParam + "\x00on\x00")) {
		t.Error("a parameter that is not tracked has changed Params")
	}
	want := []string{"SET default_transaction_isolation = 'read committed'"}
	if queries := s.QueriesBeforeReset("discard all;"); !slices.Equal(queries, want) {
		t.Errorf("got %q, want %q", queries, want)
	}
}

func TestOnlySettingsThatChangeTheMeaningOfSQLChangeTheParseKey(t *testing.T) {
	s := begun(LoginInfo{})
	key := func(name, value string) string { return s.ParseSettingsKey(s.TrackedParams(), settings(name, value)) }
	usual := key("statement_timeout", "1s")
	if key("statement_timeout", "2s") != usual {
		t.Error("clients with different timeouts cannot share a prepared statement")
	}
	if key("array_nulls", "off") == usual {
		t.Error("a client with array_nulls = off shares a statement that was parsed without it")
	}
}
