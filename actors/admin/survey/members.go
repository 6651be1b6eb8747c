package survey

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/internal/queries"
)

// What members ask of each other about their pools. Each row of an answer is one value in JSON; a second column is a remark on the answer. A
// member that does not know a verb says so, and is named in the result.
const (
	HoldersVerb = "HOLDERS" // optionally the server processes whose holders are sought
	QueriesVerb = "QUERIES" // yes or no: by application
	ResetVerb   = "RESET QUERIES"
)

// answerRoom is what the rows of an answer may take of a message between members.
const answerRoom = 200 << 10

// packed returns as many of the first values as fit into an answer.
func packed[T any](all []T) (rows [][]string) {
	room := answerRoom
	for i := range all {
		b, err := json.Marshal(&all[i])
		if room -= len(b) + 16; err != nil || room < 0 {
			break
		}
		rows = append(rows, []string{string(b)})
	}
	return rows
}

// PackedHoldersOf answers a member that has found these server processes to block its clients.
func PackedHoldersOf(ctx context.Context, ops Process, pids []string) ([][]string, error) {
	all, err := holders(ctx, ops)
	return packed(slices.DeleteFunc(all, func(h Holder) bool { return !slices.Contains(pids, fmt.Sprint(h.ServerPID)) })), err
}

// PackedHolders answers a member's SHOW HOLDERS FLEET.
func PackedHolders(ctx context.Context, ops Process) ([][]string, error) {
	all, gaps, err := holdersAndRoots(ctx, ops)
	for i := range all { // The roots and the gaps say the same in less room.
		all[i].Wait = nil
		all[i].WhyUnchecked = ""
	}
	rows := packed(all)
	if len(rows) < len(all) {
		rows = append(rows, []string{"", fmt.Sprintf("only the oldest %d of its %d holders are shown", len(rows), len(all))})
	}
	for _, gap := range gaps {
		rows = append(rows, []string{"", gap})
	}
	return rows, err
}

// PackedQueries moves the lightest shapes to their pool's other until all rows fit, so that sums and shares stay right.
func PackedQueries(ctx context.Context, ops Process, byApplication bool) ([][]string, error) {
	all, err := shapes(ctx, ops, byApplication)
	rows, most := packed(all), len(all)
	if len(rows) == len(all) {
		return rows, err
	}
	for len(rows) < len(all) && most > 0 {
		most = min(len(rows), most*9/10)
		all = queries.Merge(all, most)
		rows = packed(all)
	}
	return append(rows, []string{"", fmt.Sprintf("only its %d heaviest shapes are listed; the rest are counted as other", most)}), err
}

// fromMembers asks every member and passes each value to take. gaps name those that gave none, or not all.
func fromMembers[T any](ctx context.Context, ops Process, take func(member string, v T), verb string, args ...string) (gaps []string, err error) {
	answers, err := ask.Members(ctx, ops, ask.Limit, verb, args...)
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
	d, err := ask.Fleet(ctx, ops)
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
