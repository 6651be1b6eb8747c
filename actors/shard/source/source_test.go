package source

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/actors/shard/election"
	"fencepost/internal/config"
)

func expect(t *testing.T, what any, want string, got ...any) {
	if t.Helper(); !strings.Contains(fmt.Sprintln(got...), want) {
		t.Errorf("%v: %v, want %s", what, got, want)
	}
}

func said(a Answer, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s; timeline %d %v", a.Notice, a.Timeline, a.Members)
}

func TestPatroniKeys(t *testing.T) {
	t.Parallel()
	for changed, want := range map[string]string{
		`history=[[1,2,"x"],[4,9,"x"]]`: "names a:1 as the primary; timeline 5 [{{a:1 []} } {{b:5432 []} noloadbalance}]",
		`history=[[]]`:                  "timeline 0",
		`leader=`:                       "no primary",
		`leader=c`:                      "not among",
		`leader= config={"pause":true}`: "paused",
		`initialize=`:                   "no initialized",
		`members/a={"conn_u`:            "unreadable",
		`failover={}`:                   "names a",
		`failover={"leader":"a"}`:       "switchover from a",
		`failover={"member":"b"}`:       "switchover from a",

		`leader= config={"failsafe_mode":true}`:                                                               "cannot name a primary: no node holds the leader lock",
		`leader= config={"failsafe_mode":"on"} failover={"member":"b"}`:                                       "cannot name a primary",
		`leader= config={"failsafe_mode":true} failover={"leader":"c"}`:                                       "cannot name a primary",
		`leader= config={"failsafe_mode":true} failover={"leader":"a"}`:                                       "no primary",
		`leader= config={"failsafe_mode":true} failover={"leader":"a","scheduled_at":"1971-01-01T00:00:00Z"}`: "cannot name a primary",
		`leader=b config={"failsafe_mode":true}`:                                                              "names b",
		`leader=b failover={"leader":"a","member":"b"}`:                                                       "names b",
		`config={"standby_cluster":{"host":"x"}}`:                                                             "standby cluster",
		`failover={"leader":"a","scheduled_at":"1970-01-01T01:00:00.5+01:00"}`:                                "switchover from a",
		`failover={"leader":"a","scheduled_at":"1970-01-01T01:00:00Z"}`:                                       "names a",
		`failover={"leader":"a","scheduled_at":"1969-12-31T23:00:00Z"}`:                                       "names a",
	} {
		s := snapshot{keys: map[string][]byte{}, clock: time.Unix(0, 0)}
		for pair := range strings.FieldsSeq(`initialize=7 leader=a members/a={"conn_url":"postgres://a:1/x"} members/b={"conn_url":"postgres://b","tags":{"noloadbalance":true}} ` + changed) {
			key, value, _ := strings.Cut(pair, "=")
			s.keys[key] = []byte(value)
		}
		expect(t, changed, want, said(patroni{}.answerFromKeys(s)))
	}
}

func TestOtherDocuments(t *testing.T) {
	t.Parallel()
	const data = `{"formatVersion":1,"cluster":{"status":{"phase":"normal"}},"dbs":{"x":{"status":{"listenAddress":"a","port":"1"}}},"proxy":{"spec":{`
	for text, want := range map[string]string{data + `"masterDbUid":"x"}}}`: "names a:1", data + `}}}`: "no primary",
		data + `"masterDbUid":"y"}}}`: "no primary", data: "no cluster data", `{"formatVersion":2,"proxy":{}}`: "no cluster data"} {
		expect(t, text, want, said(stolonAnswer(snapshot{keys: map[string][]byte{"": []byte(text)}})))
	}
	for goals, want := range map[[3]string]string{{"primary", "1", "secondary"}: "names a", {"draining", "1", "prepare_promotion"}: "switchover from a",
		{"draining", "0", "report_lsn"}: "no primary", {"demote_timeout", "0", "stop_replication"}: "names b", {"new state", "1", "secondary"}: "cannot name a primary",
		{"draining", "-1", "report_lsn"}: "switchover from a", {"dropped", "1", "report_lsn"}: "no primary"} {
		expect(t, goals, want, autoFailoverAnswer([][]string{{"a", "1", goals[0], goals[1], "7", "1"}, {"b", "1", goals[2], "1", "7", "1"}}))
	}
	for active, want := range map[string]string{"f": "names a:1 as the primary; timeline 0 [{{a:1 []} } {{b:5432 []} inactive}]", "t": "2 active primaries"} {
		expect(t, active, want, said(repmgrAnswer([][]string{{"host = 'a' password='x host=c' port=1", "primary", "t", "7", "1"}, {"postgres://u:p@b/x", "primary", active, "7", "1"}}), nil))
	}
	for text, want := range map[string]string{`host=a password=x\ host=b`: "a:5432", "postgresql:///repmgr?host=a&port=1": "a:1", "postgres://a:1/x?port=2": "a:2"} {
		expect(t, text, want, conninfoAddr(text))
	}
	for body, want := range map[string]string{`{"generation":1}`: "must be one object", `{"primary":"","generation":1}}`: "must be one object", `{"primary":""}`: "above 0",
		`{"primary":"/tmp:1","generation":1}`: "not host:port", `{"primary":"","generation":1,"switchover":true}`: "not host:port", `{"leader":""}`: "unknown field"} {
		_, err := ReadWebhook(t.Context(), strings.NewReader(body))
		expect(t, body, want, err)
	}
}

// The documents are written after Amazon's API reference. botocore made the signature with a session token.
func TestRDS(t *testing.T) {
	t.Parallel()
	r := &rds{}
	for _, step := range [][3]string{{"available", "a", "names a:1"}, {"failing-over", "a", "switchover from a:1"}, {"failing-over", "b", "names b:1"}} {
		var d rdsDocument
		err := xml.Unmarshal(fmt.Appendf(nil, `<R><DescribeDBClustersResult><DBClusters><DBCluster><Status>%s</Status><DBClusterMembers><DBClusterMember>
<DBInstanceIdentifier>%s</DBInstanceIdentifier><IsClusterWriter>true</IsClusterWriter></DBClusterMember></DBClusterMembers></DBCluster></DBClusters></DescribeDBClustersResult>
<DescribeDBInstancesResult><DBInstances><DBInstance><DBInstanceIdentifier>%[2]s</DBInstanceIdentifier><Endpoint><Address>%[2]s</Address><Port>1</Port></Endpoint>
</DBInstance></DBInstances></DescribeDBInstancesResult></R>`, step[0], step[1]), &d)
		expect(t, step, step[2], said(r.answer(&d, false), err))
	}
	expect(t, "signature", "Signature=a0479ad8dd76d5407158b7e50d7c79d55b10d862c292a93672c876e3c812d90a",
		awsKeys{AccessKeyID: "id", SecretAccessKey: "key", SessionToken: "token"}.sign(time.Unix(0, 0), "eu-west-1", "rds", "rds.eu-west-1.amazonaws.com", []byte("Action=DescribeDBClusters")))
}

func TestPanel(t *testing.T) {
	t.Parallel()
	p := panel{last: map[string]election.Notice{}, patience: 3 * time.Second}
	for i, step := range []struct {
		node, leader string
		generation   uint64
		admitted     bool
	}{
		{"x", "a", 1, true}, {"y", "a", 1, true}, {"y", "b", 1, true}, // a change
		{"x", "a", 1, false}, {"z", "a", 1, false}, {"x", "a", 1, false}, {"x", "a", 1, true}, // a repetition, until y has been silent for long
		{"y", "b", 2, true}, {"x", "c", 1, false},
	} {
		now := time.Unix(int64(i), 0)
		expect(t, i, fmt.Sprint(step.admitted), p.admits(now, step.node, election.Notice{Leader: election.Server{Name: step.leader}, Generation: step.generation, Asked: now}))
	}
}

// scripted answers each request with the bytes that answer gives for its first line, and then keeps the connection open.
func scripted(answer func(request string) string) *web {
	return &web{base: "http://manager", header: http.Header{}, limit: answerLimit, transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go func() {
				request := make([]byte, 4096)
				n, _ := theirs.Read(request)
				io.WriteString(theirs, answer(string(request[:n])))
				io.Copy(io.Discard, theirs)
			}()
			return ours, nil
		}}}
}

func answered(head, body string) string {
	return fmt.Sprintf("HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s", head, len(body), body)
}

func TestBadAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, c := range [][2]string{
			{"garbage\r\n\r\n", "malformed"}, {"", "deadline"}, {"HTTP/1.1 200 OK\r\n\r\n{", "deadline"},
			{answered("200 OK", `{"members":[{"na`), "unexpected end"}, {answered("200 OK", `{}`), "no members"}, {answered("200 OK", `{"members":[{}]}`), "invalid members"},
			{answered("200 OK", strings.Repeat(" ", maxDocument+1)), "longer than"}, {answered("307 Moved\r\nLocation: http://other/", ""), "status 307"},
			{answered("200 OK\r\nDate: Sat, 01 Jan 2000 01:00:00 GMT", `{"members":[{"name":"a","role":"leader"}]}`), "01:00:00.5"}, // its clock counts
		} {
			_, clock, err := readCluster(t.Context(), scripted(func(string) string { return c[0] }))
			expect(t, "REST", c[1], err, clock)
		}
		for _, c := range [][3]string{
			{answered("200 OK", `{}`), answered("200 OK", `{"result":{"canceled":true,"compact_revision":"9"}}`), "has ended it"},
			{answered("503 Unavailable", "no leader"), "", "no leader"},
		} {
			expect(t, "etcd", c[2], etcd{scripted(func(request string) string { return c[strings.Count(request, "/v3/watch")] })}.follow(t.Context(), "/", func(snapshot) error { return nil }))
		}
		cfg, _ := login(config.Source{Options: map[string][]string{"sslmode": {"disable"}}}, "192.0.2.1:1", "u", "d")
		cfg.DialFunc, cfg.ConnectTimeout = scripted(func(string) string { return "R\x00\x10\x00\x00" }).transport.DialContext, answerLimit
		_, refused := pgconn.ConnectConfig(t.Context(), cfg)
		expect(t, "a long message during the login", "at most 65536", refused)
		began, reads, last := time.Now(), 0, ""
		flood := consul{scripted(func(request string) string { last = request; return answered("200 OK\r\nX-Consul-Index: 9", "[]") })}
		err := flood.follow(t.Context(), "x", func(snapshot) error { reads++; return map[int]error{10: errors.New("enough")}[reads] })
		expect(t, "a flood is paced", "enough 100ms GET /v1/kv/x?recurse&consistent&wait=500ms&index=9", err, time.Since(began), last)
		time.Sleep(time.Second) // the connections end
	})
}

func TestFailsafeByREST(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{`{"failsafe_mode":true}`, ``, "cannot name a primary: no node holds the leader lock"}, {`{"ttl":30}`, ``, "no primary"},
		{``, `,"failsafe_mode_is_active":true`, "cannot name a primary"}, {``, ``, "no primary"},
	} {
		pages := map[string]string{"/cluster": `{"members":[{"name":"b","role":"replica","host":"127.0.0.1"}]}`, "/history": "[]", "/config": c[0],
			"/patroni": `{"database_system_identifier":"7"` + c[1] + `}`}
		member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if pages[r.URL.Path] == "" {
				w.WriteHeader(http.StatusForbidden)
			}
			fmt.Fprint(w, pages[r.URL.Path])
		}))
		expect(t, c, c[2], said(Ask(t.Context(), parsed(t, "patroni+"+member.URL))))
		member.Close()
	}
}

func parsed(t *testing.T, url string) config.Source {
	t.Helper()
	c, rule := config.ParseSource(url)
	if rule != "" {
		t.Fatal(url, rule)
	}
	return c
}

func TestConsulAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for head, want := range map[string]string{"404 Not Found": "no key begins with x/", "200 OK\r\nX-Consul-Results-Filtered-By-ACLs: true": "allowed to read all keys"} {
			store := consul{scripted(func(string) string { return answered(head+"\r\nX-Consul-Index: 9", "[]") })}
			expect(t, head, want, store.follow(t.Context(), "x/", func(snapshot) error { return errors.New("believed") }))
		}
		var revisions []uint64
		var last string
		indexes := []string{"9", "4", "0", "12"}
		store := consul{scripted(func(request string) string {
			last = request
			return answered("200 OK\r\nX-Consul-Index: "+indexes[len(revisions)], "[]")
		})}
		err := store.follow(t.Context(), "x/", func(s snapshot) error {
			revisions = append(revisions, s.revision)
			return map[int]error{len(indexes): io.EOF}[len(revisions)]
		})
		expect(t, "an index that falls", "EOF [9 9 9 12] GET /v1/kv/x/?recurse&consistent&wait=500ms&index=1 ", err, revisions, last)
		time.Sleep(time.Second) // the connections end
	})
}

// A manager that throttles is asked less and less often. One that only fails is asked every second.
func TestThrottling(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		answer      string
		least, most int // requests in ten minutes
	}{
		{answered("400 Bad Request", "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>"), 30, 66},
		{answered("429 Too Many Requests", ""), 30, 66},
		{answered("403 Forbidden", "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>"), 600, 610},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			requests, api := 0, scripted(func(string) string { return c.answer })
			r := &rds{keys: awsKeys{Expiration: time.Now().Add(time.Hour)}, renew: time.Now().Add(time.Hour)}
			w := worker{send: func(any) {}, cfg: Config{Watcher: func(ctx context.Context, _ int, _ Report) error {
				requests++
				return r.describe(ctx, api, new(rdsDocument))
			}}}
			if w.run(ctx); requests < c.least || requests > c.most {
				t.Errorf("%q: %d requests", c.answer, requests)
			}
			time.Sleep(time.Second) // the connections end
		})
	}
}

func TestSpec(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{"rds:a?region=r": "lock false trails true", "repmgr://a": "lock false trails true", "patroni+http://a": "lock false trails false",
		"patroni+kubernetes:///a": "lock true trails false", "cloudnativepg:///a": "lock true trails false"} {
		spec := Spec(parsed(t, url))
		expect(t, url, want, "lock", spec.Lock, "trails", spec.Trails)
	}
}
