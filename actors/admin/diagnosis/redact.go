package diagnosis

import (
	"cmp"
	"regexp"
	"strings"
)

// This file reduces a diagnosis to what the status page shows without a login.

// addressSeparator stands between an application's name and the client's address that application_name_add_host appends.
const addressSeparator = " - "

var addressInQuotedName = regexp.MustCompile(addressSeparator + `[^"]*"`)

// ApplicationWithoutAddress returns an application's name without the address that application_name_add_host may have added.
func ApplicationWithoutAddress(name string) string {
	name, _, _ = strings.Cut(name, addressSeparator)
	return name
}

// quoteInHeadline appends a text that may quote an error to the headline. Redact leaves it out, with all that is appended later.
func (f *Finding) quoteInHeadline(text string) {
	f.redactedHeadline = cmp.Or(f.redactedHeadline, f.Headline)
	f.Headline += text
}

// Redact removes statements, client addresses and error texts. Of a finding it keeps only the headline, because almost any fact, step or
// explanation can quote an error. loginStep takes the place of a problem's steps.
func (d *Diagnosis) Redact(loginStep string) {
	for i, f := range d.Findings {
		headline := addressInQuotedName.ReplaceAllString(cmp.Or(f.redactedHeadline, f.Headline), `"`)
		redacted := &Finding{Members: f.Members, Urgency: f.Urgency, Shard: f.Shard, Subject: f.Subject, Headline: headline}
		if f.IsProblem() {
			redacted.Steps = []string{loginStep}
		}
		d.Findings[i] = redacted
	}
	d.Consoles = nil
	for i := range d.Shards {
		d.Shards[i].Explanation = nil
		d.Shards[i].BriefExplanation = nil
	}
}
