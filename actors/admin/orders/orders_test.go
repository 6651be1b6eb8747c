package orders

import (
	"fmt"
	"testing"
)

func TestOrdersAreForgotten(t *testing.T) {
	var orders []string
	for i := range 3 * maxAppliedSwitchovers {
		orders = appendBounded(appendBounded(orders, fmt.Sprint(i)), fmt.Sprint(i))
	}
	if len(orders) != maxAppliedSwitchovers || orders[maxAppliedSwitchovers-1] != fmt.Sprint(3*maxAppliedSwitchovers-1) || orders[0] != fmt.Sprint(2*maxAppliedSwitchovers) {
		t.Error(orders)
	}
}
