package source

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/auth/tokens"
	"fencepost/internal/config"
)

// rds polls Amazon's API for a cluster (Aurora, Multi-AZ) or a single instance.
type rds struct {
	config.Source
	keys    awsKeys
	keysErr error
	renew   time.Time // when the keys are fetched again
	single  bool      // the identifier is that of an instance
	settled string    // the writer when no failover was under way last
}

// awsKeys has the form that credential_process prints.
type awsKeys struct {
	AccessKeyID, SecretAccessKey, SessionToken string
	Expiration                                 time.Time
}

const rdsEvery = 2 * time.Second

// rdsDocument is the answer to DescribeDBClusters and to DescribeDBInstances.
type rdsDocument struct {
	Status  string `xml:"DescribeDBClustersResult>DBClusters>DBCluster>Status"`
	Members []struct {
		ID     string `xml:"DBInstanceIdentifier"`
		Writer bool   `xml:"IsClusterWriter"`
	} `xml:"DescribeDBClustersResult>DBClusters>DBCluster>DBClusterMembers>DBClusterMember"`
	Instances []struct {
		ID      string `xml:"DBInstanceIdentifier"`
		Status  string `xml:"DBInstanceStatus"`
		Cluster string `xml:"DBClusterIdentifier"`
		Follows string `xml:"ReadReplicaSourceDBInstanceIdentifier"`
		Host    string `xml:"Endpoint>Address"`
		Port    string `xml:"Endpoint>Port"`
	} `xml:"DescribeDBInstancesResult>DBInstances>DBInstance"`
}

// awsError is the code of a refusal. The message is dropped: for a wrong signature it quotes the session token.
type awsError string

func (e awsError) Error() string { return "RDS answered " + string(e) }

// Is implements errors.Is. Besides the codes of the quota, those of an API that is overloaded call for fewer requests.
func (e awsError) Is(target error) bool {
	return errors.Is(target, errThrottled) && (strings.Contains(string(e), "Throttl") ||
		slices.Contains([]awsError{"RequestLimitExceeded", "TooManyRequestsException", "ServiceUnavailable", "status 429", "status 503"}, e))
}

func (r *rds) watch(ctx context.Context, _ int, report Report) error {
	w, err := newWeb(r.Source, "")
	if err != nil {
		return err
	}
	defer w.close()
	w.base = strings.TrimSuffix(cmp.Or(r.Options.Get("endpoint"), "https://rds."+r.Options.Get("region")+".amazonaws.com"), "/")
	w.limit, w.transport.Proxy = 5*time.Second, http.ProxyFromEnvironment
	for ; err == nil; err = cmp.Or(err, pause(ctx, cmp.Or(r.Interval, rdsEvery))) { // also after an error: the API has a quota
		var d rdsDocument
		asked := time.Now()
		if err = r.describe(ctx, w, &d); err == nil {
			a := r.answer(&d, r.single)
			a.Asked = asked
			_, err = report(a)
		}
	}
	return err
}

// describe asks for a cluster, or for an instance if the identifier is known or turns out to be none of a cluster.
func (r *rds) describe(ctx context.Context, w *web, d *rdsDocument) error {
	if !r.single {
		err := r.call(ctx, w, d, "DescribeDBClusters", url.Values{"DBClusterIdentifier": {r.Path}})
		if err == nil {
			return r.call(ctx, w, d, "DescribeDBInstances", url.Values{"Filters.Filter.1.Name": {"db-cluster-id"}, "Filters.Filter.1.Values.Value.1": {r.Path}})
		}
		if !errors.Is(err, awsError("DBClusterNotFoundFault")) {
			return err
		}
	}
	err := r.call(ctx, w, d, "DescribeDBInstances", url.Values{"DBInstanceIdentifier": {r.Path}})
	r.single = !errors.Is(err, awsError("DBInstanceNotFound")) // a cluster of that name may come
	return err
}

func (r *rds) answer(d *rdsDocument, single bool) (a Answer) {
	moving := d.Status == "failing-over"
	for _, i := range d.Instances {
		m := member(net.JoinHostPort(i.Host, i.Port), "")
		if i.Status == "deleting" {
			m.NoReads = i.Status
		}
		writer := single && i.Cluster == "" && i.Follows == ""
		for _, of := range d.Members {
			writer = writer || of.ID == i.ID && of.Writer
		}
		if a.Members = append(a.Members, m); writer {
			a.Leader, moving = m.Server, moving || i.Status == "rebooting"
		}
	}
	switch {
	case a.Leader.Name == "":
		a.Why = "it lists no writer"
	case !moving:
		a.Stance, r.settled = election.Names, a.Leader.Name
	case a.Leader.Name == r.settled:
		a.Stance = election.Leaving
	default: // the status outlasts the failover
		a.Stance = election.Names
	}
	return a
}

func (r *rds) call(ctx context.Context, w *web, into *rdsDocument, action string, form url.Values) error {
	if err := r.renewKeys(); err != nil {
		return err
	}
	form.Set("Action", action)
	form.Set("Version", "2014-10-31")
	body := []byte(form.Encode())
	_, host, _ := strings.Cut(w.base, "://")
	w.header = r.keys.sign(time.Now(), r.Options.Get("region"), "rds", host, body)
	var text []byte
	_, err := w.call(ctx, http.MethodPost, "/", body, &text)
	if refused, ok := errors.AsType[*refusal](err); ok {
		var fault struct {
			Code string `xml:"Error>Code"`
		}
		_ = xml.Unmarshal(refused.body, &fault)
		return awsError(cmp.Or(fault.Code, fmt.Sprint("status ", refused.status)))
	}
	if err != nil {
		return err
	}
	return xml.Unmarshal(text, into)
}

// renewKeys runs credentials_command when half of the keys' life is over. Keys that are still valid outlast its failure.
func (r *rds) renewKeys() error {
	if time.Now().After(r.renew) {
		keys, err := r.fetchKeys()
		wait := 10 * time.Second
		if r.keysErr = err; err == nil {
			if r.keys = keys; keys.Expiration.IsZero() {
				r.keys.Expiration = time.Now().Add(10 * time.Minute)
			}
			wait = max(wait, time.Until(r.keys.Expiration)/2)
		}
		r.renew = time.Now().Add(wait)
	}
	if time.Now().Before(r.keys.Expiration) {
		return nil
	}
	return r.keysErr
}

func (r *rds) fetchKeys() (keys awsKeys, err error) {
	if len(r.Command) == 0 {
		keys = awsKeys{AccessKeyID: os.Getenv("AWS_ACCESS_KEY_ID"), SecretAccessKey: os.Getenv("AWS_SECRET_ACCESS_KEY"), SessionToken: os.Getenv("AWS_SESSION_TOKEN")}
	} else if text, err := tokens.Output("credentials_command", r.Command); err != nil {
		return keys, err
	} else if json.Unmarshal([]byte(text), &keys) != nil {
		return keys, errors.New("credentials_command did not print the JSON of a credential_process")
	}
	if keys.AccessKeyID == "" || keys.SecretAccessKey == "" {
		return keys, errors.New("no credentials: set credentials_command, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
	}
	return keys, nil
}

// sign makes the headers of a POST to "/" by Amazon's Signature Version 4.
func (k awsKeys) sign(now time.Time, region, service, host string, body []byte) http.Header {
	const form = "application/x-www-form-urlencoded"
	stamp := now.UTC().Format("20060102T150405Z")
	h := http.Header{"Content-Type": {form}, "X-Amz-Date": {stamp}}
	names, lines := "content-type;host;x-amz-date", fmt.Sprintf("content-type:%s\nhost:%s\nx-amz-date:%s\n", form, host, stamp)
	if k.SessionToken != "" {
		h.Set("X-Amz-Security-Token", k.SessionToken)
		names, lines = names+";x-amz-security-token", lines+"x-amz-security-token:"+k.SessionToken+"\n"
	}
	request := sha256.Sum256(fmt.Appendf(nil, "POST\n/\n\n%s\n%s\n%x", lines, names, sha256.Sum256(body)))
	scope := stamp[:8] + "/" + region + "/" + service + "/aws4_request"
	key := []byte("AWS4" + k.SecretAccessKey)
	for _, part := range append(strings.Split(scope, "/"), fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", stamp, scope, request)) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	h.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x", k.AccessKeyID, scope, names, key))
	return h
}
