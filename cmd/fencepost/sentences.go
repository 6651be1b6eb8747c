package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"fencepost/actors/shard"
	"fencepost/internal/safetext"
)

// sentences word the events that tell the story of a process. The actors log a constant name and fields; the sentence is made here,
// off the event loops. The first form whose fields all have a value is used. Events that come with every connection have no
// sentence, so that they pass without being decoded.
var sentences = map[string][]string{
	"process up": {
		"Fencepost $version serves $listeners with $file, as member $member of fleet $fleet ($fleet_size members)",
		"Fencepost $version serves $listeners with $file"},
	"settings: warning": {"$at: $setting: $rule", "$at: $rule"},
	"settings: mistake": {"$at: $setting: $rule"},

	"shard: view": {
		"primary of $shard is now $elected (timeline $timeline), after $without_primary_seconds s without one",
		"primary of $shard is now $elected (timeline $timeline)", "primary of $shard is now $elected", "$shard has no primary: $reason"},
	"shard: state":            {"$shard is in state $state: $reason"},
	"shard: doubt":            {"primary $host of $shard needs to be checked again: $reason"},
	"shard: doubt over":       {"$host is confirmed as the primary of $shard"},
	"shard: demoted":          {"$host no longer takes writes for $shard: $reason"},
	"shard: conflict":         {"$shard has several writable servers: $reason"},
	"shard: conflict over":    {"$shard no longer has several writable servers"},
	"shard: outranked":        {"$shard switches from $host to the fleet's primary: $reason"},
	"shard: hold":             {"$shard does not elect $host; $reason"},
	"shard: hold over":        {"$shard no longer holds writes because of $host"},
	"shard: barred":           {"$host will not be elected for $shard: $reason"},
	"shard: promotion undone": {"$shard goes back to $host: $reason"},
	"shard: bar lifted":       {"$host may be elected for $shard again: $reason"},
	"shard: accept":           {"an operator has accepted $host as the primary of $shard"},
	"shard: foreign":          {"$host does not belong to $shard: $reason"},
	"shard: outrun":           {"address $host of $shard has moved: $reason"},
	"shard: silent":           {"standby $host of $shard is silent: $reason"},
	"shard: left behind":      {"standby $host of $shard gets no reads: $reason"},
	"shard: follows":          {"standby $host of $shard follows the primary again"},
	"shard: lost tail":        {"$shard may have lost commits: $reason"},
	"shard: switchover":       {"switchover of $shard: $reason"},
	"shard: hosts":            {"hosts of $shard have changed: $reason"},
	"shard: standby banned":   {"standby $host of $shard gets no reads for $for"},

	"monitor is up":                     {"connected to $host to watch its role"},
	"host shows its role":               {"$host reports: $verdict, timeline $timeline", "$host reports: $verdict"},
	"monitor lost its connection":       {"lost the monitor's connection to $host: $error"},
	"monitor cannot see its host":       {"cannot check the role of $host: $error"},
	"monitor still cannot see its host": {"still cannot check the role of $host ($count attempts): $error"},
	"probe is late":                     {"$host is slow to answer its monitor"},

	"fleet: member joined":              {"member $member at $addr has joined the fleet"},
	"fleet: member too old":             {"member $member at $addr runs $version, which is too old for this fleet: upgrade it to $oldest_version or later, or stop it"},
	"fleet: member gone":                {"member $member at $addr is gone ($state)"},
	"fleet: ready":                      {"the wait for the fleet is over; members alive: $members"},
	"fleet: problem":                    {"$meaning: $detail", "$problem: $detail", "$problem"},
	"fleet: a member's settings differ": {"member $member has different settings: $settings"},
}

// firstViews word "shard: view" while a shard starts. It has not lost a primary, so the fields about that are left out on a terminal.
var firstViews = []string{"primary of $shard is now $elected (timeline $timeline)", "primary of $shard is now $elected", "looking for the primary of $shard"}

const startingField = `"state":"` + shard.StartingInLog + `"`

// anyTransition words the other transitions of a shard.
var anyTransition = []string{"shard $shard: $reason"}

// messageKey begins the last field of a line. Inside of a value its quotes would be escaped.
const messageKey = `"message":"`

// worded puts a sentence into the message of a line of JSON, and the constant name into the field event. With brief it drops that
// name, empty fields, the epoch and the fields that the sentence has. Other lines are returned as they are.
func worded(line []byte, brief bool) []byte {
	at := bytes.LastIndex(line, []byte(messageKey))
	if at < 0 {
		return line
	}
	name, last := bytes.CutSuffix(line[at+len(messageKey):], []byte("\"}\n"))
	forms := sentences[string(name)]
	if forms == nil && bytes.HasPrefix(name, []byte("shard: ")) && bytes.Contains(line, []byte(`"epoch":`)) {
		forms = anyTransition
	}
	isFirstView := string(name) == "shard: view" && bytes.Contains(line, []byte(startingField)) && bytes.Contains(line, []byte(`"level":"info"`))
	if isFirstView {
		forms = firstViews
	}
	if forms == nil || !last {
		return line
	}
	e := decode(line)
	for _, form := range forms {
		text, used := e.fill(form)
		if text == "" {
			continue
		}
		if !brief {
			quoted, _ := json.Marshal(text) // a string
			return fmt.Appendf(nil, `%s"event":"%s","message":%s}`+"\n", line[:at], name, quoted)
		}
		for key := range e {
			isDetail := key == "epoch" || isFirstView && key != "time" && key != "level"
			if e[key] == "" || isDetail || slices.Contains(used, key) {
				delete(e, key)
			}
		}
		e["message"] = text
		short, _ := json.Marshal(e) // it was JSON
		return short
	}
	return line
}

// decode returns nil for a line that is not JSON.
func decode(line []byte) (e event) {
	d := json.NewDecoder(bytes.NewReader(line))
	if d.UseNumber(); d.Decode(&e) != nil {
		return nil
	}
	return e
}

// fill returns a form with the values of its fields, and their names; "" if one is missing, empty or 0.
func (e event) fill(form string) (text string, used []string) {
	whole := true
	text = os.Expand(form, func(key string) string {
		used = append(used, key)
		value := fmt.Sprint(e[key])
		if list, ok := e[key].([]any); ok {
			words := make([]string, len(list))
			for i, word := range list {
				words[i] = fmt.Sprint(word)
			}
			value = strings.Join(words, ", ")
		}
		whole = whole && e[key] != nil && value != "" && value != "0"
		return value
	})
	if !whole {
		return "", nil
	}
	return oneLine(text), used
}

// oneLine keeps a client's name or a server's error from beginning a line of its own, or from steering a terminal.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, safetext.IsUnsafe), " ")
}
