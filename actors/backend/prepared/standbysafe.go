package prepared

import "fencepost/internal/catalog"

// standbyVerdict caches a ReadClassifier's verdict on a statement, together with the inputs on which the verdict depends.
type standbyVerdict struct {
	catalogID     catalog.InstanceID
	classifier    *catalog.ReadClassifier
	refusals      uint64
	primaryReason catalog.NeedsPrimaryReason
}

// WhyNotStandbySafe returns the reason why one of the client's prepared statements must run on the primary, or catalog.StandbySafe if there
// is none. The verdict on a named statement is cached until the catalog or the classifier changes, or the classifier's record of statements
// that standbys have refused.
func WhyNotStandbySafe(n *Names, ch *catalog.ReadClassifier, c *catalog.Catalog, name []byte) catalog.NeedsPrimaryReason {
	o := n.find(name)
	switch {
	case len(name) == 0 && n.hasText:
		return ch.Classify(c, n.text)
	case o == nil, o.st.isLong():
		return catalog.Unparsable
	}
	if k := &o.st.choice; k.catalogID != c.InstanceID() || k.classifier != ch || k.refusals != ch.RefusalGeneration() {
		*k = standbyVerdict{c.InstanceID(), ch, ch.RefusalGeneration(), ch.Classify(c, []byte(o.st.text))}
	}
	return o.st.choice.primaryReason
}
