package incident

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const lineWidth = 140

var (
	// bulkyFields are histories and details of the election that no diagnosis reads.
	bulkyFields = []string{"Transitions", "Events", "Bands", "Outcomes", "Questions", "Observer", "Seq", "Dialled"}
	zeroValues  = []string{"null", "false", "0", `""`, "{}", "[]", `"0001-01-01T00:00:00Z"`}
	// markers are pointers that mean something even if all their fields are zero.
	markers = []string{"Wait"}
)

// format writes decoded JSON without its zero values and bulky fields.
func format(value any, indent string) string {
	var parts []string
	switch value := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			text := format(value[name], indent+"  ")
			isNeedless := slices.Contains(bulkyFields, name) || slices.Contains(zeroValues, text)
			if !isNeedless || slices.Contains(markers, name) {
				parts = append(parts, fmt.Sprintf("%q: %s", name, text))
			}
		}
		return "{" + fill(parts, indent) + "}"
	case []any:
		for _, element := range value {
			parts = append(parts, format(element, indent+"  "))
		}
		return "[" + fill(parts, indent) + "]"
	}
	text, _ := json.Marshal(value) // It has come from JSON.
	return string(text)
}

// fill puts as many parts on a line as fit.
func fill(parts []string, indent string) string {
	if all := strings.Join(parts, ", "); len(indent+all) < lineWidth {
		return all
	}
	var lines []string
	for _, part := range parts {
		if last := len(lines) - 1; last >= 0 && len(lines[last]+part) < lineWidth {
			lines[last] += ", " + part
		} else {
			lines = append(lines, indent+"  "+part)
		}
	}
	return "\n" + strings.Join(lines, ",\n") + "\n" + indent
}
