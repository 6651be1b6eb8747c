package routine

import (
	"context"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

// This file reads the status pages all through the run, as an operator would whom the balancer sends to any member.

// briefWaitReadings is how often in a row a page may tell of waiting clients. A step may delay a client by maxGap, the page
// rightly says so meanwhile, and other members repeat it for two more seconds.
const briefWaitReadings = int(maxGap/time.Second) + 2

var tellsOfWait = regexp.MustCompile(`Clients of database \S+ (wait|are queued)`)

// watchHeadlines reads every page once a second, until the load stops.
func (l *lab) watchHeadlines(ctx context.Context) {
	inARow := map[machine]int{}
	for poll.For(ctx, time.Second) == nil {
		for _, on := range l.machines {
			headline := alarmingHeadline(ctx, on)
			if tellsOfWait.MatchString(headline) {
				inARow[on]++
			} else {
				inARow[on] = 0
			}
			isBriefWait := inARow[on] > 0 && inARow[on] <= briefWaitReadings
			if headline != "" && !isBriefWait {
				l.record.addHeadline(headline)
			}
		}
	}
}

// alarmingHeadline is empty unless the page calls for action. A member that is being stopped may say so.
func alarmingHeadline(ctx context.Context, on machine) string {
	page, _ := httpGet(ctx, on.httpAddr(), "/") // Most machines have no member.
	if !strings.Contains(page, "What to do:") || strings.Contains(page, "This process is draining") {
		return ""
	}
	headline, _, _ := strings.Cut(page, "\n")
	return headline
}

// tellsOfPast matches the headlines about a failover that is over, and about its errors.
var tellsOfPast = regexp.MustCompile(`got an error in the last minute|has failed over to \S+$`)

func httpGet(ctx context.Context, addr, path string) (string, error) {
	member := product.Fencepost{HTTP: addr, Login: url.UserPassword(adminUser, adminPassword), LoginNeedsTLS: true}
	return member.Get(ctx, path)
}

// alarms are the stage's problems with alerts and headlines. A crash and a failover are no routine, and should be noticed.
func (s *stage) alarms() (p figures.Problems) {
	if s.killsMember() || s.name == "failover" {
		return nil
	}
	for _, alert := range s.alerts {
		p = append(p, "an alert was raised: "+alert)
	}
	for _, headline := range s.headlines {
		// Nobody has told Fencepost that the standby is stopped on purpose.
		isRight := s.name == "standby" && strings.Contains(headline, "does not answer")
		p.Unless(isRight, "a status page was alarming: %s", headline)
	}
	return p
}

func (r *record) addAlert(alert string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current().alerts = append(r.current().alerts, alert)
}

func (r *record) addHeadline(headline string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.current()
	if !slices.Contains(s.headlines, headline) && !r.recallsFailover(headline) {
		s.headlines = append(s.headlines, headline)
	}
}

// recallsFailover reports whether a page rightly tells of the errors of a recent failover. The caller holds mu.
func (r *record) recallsFailover(headline string) bool {
	isRecent := func(s *stage) bool { return s.name == "failover" && time.Since(s.began) < s.lasted+time.Minute }
	return tellsOfPast.MatchString(headline) && slices.ContainsFunc(r.stages, isRecent)
}
