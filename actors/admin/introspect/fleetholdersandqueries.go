package introspect

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/internal/querystats"
)

// These are the requests that members send each other about their pools. Each row of an answer is one JSON value. A row with a second
// column instead has a remark on the answer in that column. A member that does not know a verb returns an error, and the result names that
// member.
const (
	ShowHoldersVerb  = "HOLDERS" // optional arguments: the server PIDs whose holders are sought
	ShowQueriesVerb  = "QUERIES" // argument: "yes" or "no", whether to group by application
	ResetQueriesVerb = "RESET QUERIES"
)

// maxAnswerBytes limits the size of an answer's rows, which must fit into one message between members.
const maxAnswerBytes = 200 << 10

// encodeRowsThatFit encodes each value as a JSON row, in order, and stops before the rows exceed maxAnswerBytes.
func encodeRowsThatFit[T any](all []T) (rows [][]string) {
	room := maxAnswerBytes
	for i := range all {
		b, err := json.Marshal(&all[i])
		room -= len(b) + 16
		if err != nil || room < 0 {
			break
		}
		rows = append(rows, []string{string(b)})
	}
	return rows
}

// EncodeHoldersOfPIDs returns this process's holders of the given server PIDs. It answers a member whose clients are blocked by those
// server processes.
func EncodeHoldersOfPIDs(ctx context.Context, ops Process, pids []string) ([][]string, error) {
	all, err := localHolders(ctx, ops)
	return encodeRowsThatFit(slices.DeleteFunc(all, func(h ConnectionHolder) bool { return !slices.Contains(pids, fmt.Sprint(h.ServerPID)) })), err
}

// EncodeHoldersForMember answers a member's SHOW HOLDERS FLEET.
func EncodeHoldersForMember(ctx context.Context, ops Process) ([][]string, error) {
	all, gaps, err := holdersWithBlockers(ctx, ops)
	for i := range all { // The blockers' rows and the remarks about unchecked servers give the same information in less space.
		all[i].Wait = nil
		all[i].WhyUnchecked = ""
	}
	rows := encodeRowsThatFit(all)
	if len(rows) < len(all) {
		rows = append(rows, []string{"", fmt.Sprintf("only the oldest %d of its %d holders are shown", len(rows), len(all))})
	}
	for _, gap := range gaps {
		rows = append(rows, []string{"", gap})
	}
	return rows, err
}

// EncodeQueryStatsForMember answers a member's ShowQueriesVerb request. If the rows do not fit into an answer, it merges the lightest
// shapes into their pool's "other" row, so that sums and shares stay correct.
func EncodeQueryStatsForMember(ctx context.Context, ops Process, byApplication bool) ([][]string, error) {
	all, err := localQueryStats(ctx, ops, byApplication)
	rows, most := encodeRowsThatFit(all), len(all)
	if len(rows) == len(all) {
		return rows, err
	}
	for len(rows) < len(all) && most > 0 {
		most = min(len(rows), most*9/10)
		all = querystats.MergeRows(all, most)
		rows = encodeRowsThatFit(all)
	}
	return append(rows, []string{"", fmt.Sprintf("only its %d heaviest shapes are listed; the rest are counted as other", most)}), err
}

// collectFromMembers sends a request to every member, and calls the function take with each JSON value in the answers. The result gaps has
// a message for each answer that is missing or incomplete, with the member's name.
func collectFromMembers[T any](ctx context.Context, ops Process, take func(member string, v T), verb string, args ...string) (gaps []string, err error) {
	answers, err := ask.RunOnAllMembers(ctx, ops, ask.LocalTimeout, verb, args...)
	if err != nil {
		return nil, err
	}
	for _, a := range answers {
		if a.Err != "" {
			gaps = append(gaps, fmt.Sprintf("member %s is left out: %s", a.Member, a.Err))
			continue
		}
		for _, row := range a.Rows {
			var v T
			switch {
			case len(row) == 2:
				gaps = append(gaps, fmt.Sprintf("member %s: %s", a.Member, row[1]))
			case len(row) == 1 && json.Unmarshal([]byte(row[0]), &v) == nil:
				take(a.Member, v)
			default:
				gaps = append(gaps, fmt.Sprintf("member %s: some of its rows cannot be read", a.Member))
			}
		}
	}
	d, err := ask.DescribeFleet(ctx, ops)
	if d == nil {
		return gaps, err
	}
	for i := range d.Members {
		m := &d.Members[i]
		if m.State == cluster.Dead && !slices.ContainsFunc(answers, func(a cluster.Answer) bool { return a.Member == m.Member }) {
			gaps = append(gaps, fmt.Sprintf("member %s is left out: it is unreachable", m.Member))
		}
	}
	return slices.Compact(gaps), nil
}
