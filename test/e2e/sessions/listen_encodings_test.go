package sessions

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"fencepost/internal/wire"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

// newEncodedLab is a lab whose database has the given encoding.
func newEncodedLab(t *testing.T, version, encoding string) *Lab {
	t.Helper()
	n, db := NewDatabase(t, version)
	// The test servers have no template0. An empty database has only ASCII in it, so its encoding can be changed in place.
	Must(t, n.Exec(t.Context(), "UPDATE pg_database SET encoding = pg_char_to_encoding('"+encoding+"'), datcollate = 'C', datctype = 'C' WHERE datname = '"+db+"'"))
	return &Lab{T: t, Node: n, DB: db, Pooler: StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: []string{"default_pool_size = 1"}})}
}

// notificationsUntil returns the channels and payloads that a client gets, byte for byte, until a message of the given type, the
// payload "end", or an error.
func notificationsUntil(c *Raw, t *testing.T, last byte) (heard []string) {
	t.Helper()
	for {
		m, err := c.Next()
		Must(t, err)
		switch m.Type {
		case wire.MsgErrorResponse:
			return append(heard, "error "+Field(m.Body, wire.FieldCode))
		case wire.MsgNotificationResponse:
			channel, payload, _ := wire.Notification(m.Body)
			if string(payload) == "end" {
				return heard
			}
			heard = append(heard, fmt.Sprintf("%q %q", channel, payload))
		case last:
			return heard
		}
	}
}

func notifications(c *Raw, t *testing.T) []string {
	t.Helper()
	return notificationsUntil(c, t, wire.MsgErrorResponse)
}

func sameNotifications(t *testing.T, what string, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s:\n got %d: %.300s\nwant %d: %.300s", what, len(got), fmt.Sprint(got), len(want), fmt.Sprint(want))
	}
}

// sampleCharacters finds characters of the database's encoding that a client's encoding has too, among the codes of one and two bytes.
const sampleCharacters = `CREATE FUNCTION pg_temp.sample(encoding name, step int) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
	code int;
	letter text;
	source name := CASE WHEN encoding IN ('UTF8', 'MULE_INTERNAL') THEN getdatabaseencoding() ELSE encoding END;
BEGIN
	FOR code IN SELECT generate_series(128, 255) UNION ALL SELECT generate_series(33088, 65278, step) LOOP
		BEGIN
			letter := convert_from(decode(to_hex(code), 'hex'), source);
			PERFORM convert_to(letter, encoding);
			RETURN NEXT letter;
		EXCEPTION WHEN data_exception THEN
		END;
	END LOOP;
END $$`

func TestNotificationsInEveryEncoding(t *testing.T) {
	t.Parallel()
	serverEncodings, step := "UTF8 EUC_JP", 211
	if Full {
		serverEncodings = "UTF8 EUC_JP EUC_CN EUC_KR EUC_TW EUC_JIS_2004 MULE_INTERNAL ISO_8859_5 ISO_8859_6 ISO_8859_7 ISO_8859_8 KOI8R KOI8U " +
			"LATIN1 LATIN2 LATIN3 LATIN4 LATIN5 LATIN6 LATIN7 LATIN8 LATIN9 LATIN10 WIN866 WIN874 " +
			"WIN1250 WIN1251 WIN1252 WIN1253 WIN1254 WIN1255 WIN1256 WIN1257 WIN1258"
		step = 7
	}
	for serverEncoding := range strings.FieldsSeq(serverEncodings) {
		t.Run(serverEncoding, func(t *testing.T) {
			if serverEncoding == "MULE_INTERNAL" { // PostgreSQL 19 has removed it.
				pgcluster.NeedExactly(t, "18")
			}
			l := newEncodedLab(t, "18", serverEncoding)
			notifier, direct, pooled := MustLogin(t, l.Direct()), MustLogin(t, l.Direct()), MustLogin(t, l.Transaction())
			notifier.Does(t, sampleCharacters)
			clientEncodings, err := notifier.Query("SELECT string_agg(pg_encoding_to_char(contoencoding), ' ') FROM pg_conversion" +
				" WHERE pg_encoding_to_char(conforencoding) = getdatabaseencoding()")
			Must(t, err)
			for encoding := range strings.FieldsSeq(clientEncodings) {
				sample := fmt.Sprintf("pg_temp.sample('%s', %d) WITH ORDINALITY AS s(c, i)", encoding, step)
				notifier.Does(t, "SET client_encoding = '"+encoding+"'")
				channel, err := notifier.Query("SELECT max(c) FROM " + sample + ` WHERE c !~ '["'']'`)
				Must(t, err)
				for _, c := range []*Raw{direct, pooled} {
					c.Does(t, "SET client_encoding = '"+encoding+"'", "UNLISTEN *", `LISTEN "`+channel+`"`, AfterHandover)
				}
				notifier.Does(t, "SELECT count(pg_notify('"+channel+"', payload)) FROM (SELECT string_agg(c, '') AS payload FROM "+sample+" GROUP BY i / 50) AS p",
					`NOTIFY "`+channel+`", 'end'`)
				want := notifications(direct, t)
				if len(want) == 0 {
					t.Errorf("the sample for %s is empty", encoding)
				}
				sameNotifications(t, encoding, notifications(pooled, t), want)
			}
		})
	}
}

// A step that begins with > is run by another session, in UTF8.
func TestListenersInOtherEncodings(t *testing.T) {
	t.Parallel()
	const table = "\x95\x5c" // 表 in SJIS, whose second byte is a backslash
	cases := []struct {
		name, encoding string
		steps          []string
	}{
		{"yen sign", "SJIS", []string{">NOTIFY a, '¥'; NOTIFY a, 'plain'; NOTIFY a, '①'"}},
		{"combining pair", "SHIFT_JIS_2004", []string{">NOTIFY a, 'か\u309a'"}},
		{"no equivalent", "LATIN1", []string{">NOTIFY a, 'é'; NOTIFY a, '表'"}},
		{"new encoding before delivery", "LATIN1", []string{"BEGIN", ">NOTIFY a, 'é€'", "SET client_encoding = 'LATIN9'", "COMMIT"}},
		{"channel left before delivery", "LATIN1", []string{"LISTEN b", "BEGIN", ">NOTIFY b, '表'", "UNLISTEN b", "COMMIT"}},
		{"in a transaction", "SJIS", []string{"LISTEN " + table, "BEGIN", ">NOTIFY 表, '1'", "COMMIT", ">NOTIFY 表, '2'"}},
		{"UNLISTEN", "SJIS", []string{"LISTEN " + table, "UNLISTEN " + table, ">NOTIFY 表"}},
		{"old and new channel", "LATIN1", []string{"LISTEN \xe9", "BEGIN", "LISTEN \xfc; NOTIFY \xfc; NOTIFY \xe9", "COMMIT"}},
		{"name becomes ASCII", "UTF8", []string{"LISTEN ¥", "BEGIN", "NOTIFY ¥", "SET client_encoding = 'SJIS'", "LISTEN b", "COMMIT"}},
		{"name has no equivalent", "UTF8", []string{"LISTEN 表", "SET client_encoding = 'LATIN1'", "BEGIN", "LISTEN b", "COMMIT", ">NOTIFY b, 'é'"}},
		{"pinned", "LATIN1", []string{"SELECT pg_advisory_lock_shared(1)", "LISTEN \xe9", ">NOTIFY é, '1'", "LISTEN b", ">NOTIFY é, '2'"}},
	}
	for _, version := range Versions(t, "12", "18") {
		l := newEncodedLab(t, version, "UTF8")
		notifier, bystander := MustLogin(t, l.Direct()), MustLogin(t, l.Transaction(), "client_encoding", "GB18030")
		bystander.Does(t, "LISTEN a", AfterHandover)
		for _, test := range cases {
			t.Run(version+", "+test.name, func(t *testing.T) {
				var heard [2][]string
				for i, at := range []Place{l.Direct(), l.Transaction()} {
					c := MustLogin(t, at, "client_encoding", test.encoding)
					c.Does(t, "LISTEN a", AfterHandover)
					for _, step := range test.steps {
						if sql, isOthers := strings.CutPrefix(step, ">"); isOthers {
							notifier.Does(t, sql)
							continue
						}
						Must(t, c.Send(Query(step)))
						heard[i] = append(heard[i], notificationsUntil(c, t, wire.MsgReadyForQuery)...)
					}
					notifier.Does(t, "NOTIFY a, 'end'")
					heard[i] = append(heard[i], notifications(c, t)...)
					if got := fmt.Sprint(notifications(bystander, t)); strings.Contains(got, "error") {
						t.Errorf("the bystander got %s", got)
					}
					c.Terminate()
				}
				sameNotifications(t, "heard", heard[1], heard[0])
			})
		}
	}
}

// The server converts nothing until it has sent the whole burst, which is more than may wait for a client that does not read.
func TestBurstOfConvertedNotifications(t *testing.T) {
	t.Parallel()
	l := newEncodedLab(t, "18", "UTF8")
	direct, pooled := MustLogin(t, l.Direct(), "client_encoding", "LATIN1"), MustLogin(t, l.Transaction(), "client_encoding", "LATIN1")
	direct.Does(t, "LISTEN a")
	pooled.Does(t, "LISTEN a", AfterHandover)
	l.SQL("SELECT pg_notify('a', i || repeat('é', i % 3 * 200)) FROM generate_series(1, 20000) AS i", "NOTIFY a, 'end'")
	sameNotifications(t, "burst", notifications(pooled, t), notifications(direct, t))
}

// A database in SQL_ASCII passes bytes on unchanged, but only if they are valid in the client's encoding.
func TestNotificationsFromSQLASCII(t *testing.T) {
	t.Parallel()
	l := newEncodedLab(t, "18", "SQL_ASCII")
	for _, encoding := range []string{"UTF8", "LATIN1", "SQL_ASCII"} {
		direct, pooled := MustLogin(t, l.Direct(), "client_encoding", encoding), MustLogin(t, l.Transaction(), "client_encoding", encoding)
		direct.Does(t, "LISTEN é")
		pooled.Does(t, "LISTEN é", AfterHandover)
		l.SQL(`NOTIFY é, 'ü'; NOTIFY é, E'\xfc'; NOTIFY é, 'end'`)
		sameNotifications(t, encoding, notifications(pooled, t), notifications(direct, t))
	}
}
