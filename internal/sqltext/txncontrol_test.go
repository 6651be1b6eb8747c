package sqltext

import "testing"

func TestBare(t *testing.T) {
	for tag, texts := range map[string][]string{
		"BEGIN":             {"BEGIN", "begin;", " Begin Work ; ", "BEGIN TRANSACTION", "BEGIN /*app:x*/", "-- x\nBEGIN\x00\x00\x00"},
		"START TRANSACTION": {"start transaction;"},
		"COMMIT":            {"COMMIT", "END WORK"},
		"ROLLBACK":          {"ROLLBACK;", "abort transaction"},
		"": {"", "START", "START WORK", "START TRANSACTION WORK", "BEGIN READ", "BEGIN READ ONLY,", "COMMIT READ ONLY", "BEGIN; SELECT 1", "BEGIN;;",
			"BEGIN /* open", "BEGIN /* \xff */", "BEGIN\v", `"BEGIN"`, "BEGINS", "COMMIT AND CHAIN", "COMMIT PREPARED 'x'", "ROLLBACK TO a", "SELECT 1"},
	} {
		for _, text := range texts {
			kind, got, _ := ParseTxnControl([]byte(text))
			hasWrongKind := (kind == KindUnknown) != (tag == "") || tag != "" && kind != Analyze([]byte(text), nil).Kind
			if got != tag || hasWrongKind {
				t.Errorf("%q is of kind %d with the tag %q, want %q", text, kind, got, tag)
			}
		}
	}
}

func TestModesAreReadAsTheyAreWritten(t *testing.T) {
	for want := range TxnModesCount {
		if kind, _, got := ParseTxnControl([]byte(want.BeginSQL())); kind != KindBegin || got != want {
			t.Errorf("%q is read as %q, of kind %d", want.BeginSQL(), got.BeginSQL(), kind)
		}
	}
}

func TestReusable(t *testing.T) {
	for want, texts := range map[bool][]string{
		true: {"SELECT now(), $1", "SELECT 'unknown', 'snow', '2020-01-01'::date", `SELECT "update" FROM t /* now */`, "WITH a AS (SELECT 1) TABLE a"},
		false: {"SELECT 'now'::timestamptz", "SELECT date ' ToDay '", "SELECT 'tomorrow 12:00'", "SELECT '[yesterday,)'::daterange", "SELECT $$now$$",
			"SELECT 'n'\n'ow'", `SELECT E'\x6eow'`, "SELECT U&'!006eow' UESCAPE '!'", `SELECT '{n\ow}'`, `SELECT '("n"ow)'`,
			"SELECT 1 FOR UPDATE", "SELECT 1 FOR KEY SHARE", "WITH a AS (DELETE FROM t RETURNING 1) TABLE a", "WITH a AS (SELECT) INSERT INTO t TABLE a", "SELECT 'open"},
	} {
		for _, text := range texts {
			if CanReuseParse([]byte(text)) != want {
				t.Errorf("%q: want %v", text, want)
			}
		}
	}
}
