package role

import (
	"slices"
	"strings"
	"testing"

	"fencepost/internal/pgerr"
)

// A fallback that still called the refused function would be sent without end.
func TestFallbacksLeaveOutTheirFunction(t *testing.T) {
	for _, part := range optionalParts {
		for _, function := range part.functions {
			for _, query := range []string{IdentityQuery, AuroraIdentityQuery} {
				simpler := FallbackQuery(query, pgerr.InsufficientPrivilege, "permission denied for function "+function)
				if strings.Contains(simpler, function+"(") {
					t.Errorf("%s is still in %s", function, simpler)
				}
				if query == IdentityQuery && !slices.Equal(OmittedFunctions(simpler), []string{function}) {
					t.Errorf("without %s, the query omits %v", function, OmittedFunctions(simpler))
				}
			}
		}
	}
}
