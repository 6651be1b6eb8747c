package orders

import (
	"fmt"
	"testing"
)

func TestOrdersAreForgotten(t *testing.T) {
	var orders []string
	for i := range 3 * maxOrders {
		orders = remember(remember(orders, fmt.Sprint(i)), fmt.Sprint(i))
	}
	if len(orders) != maxOrders || orders[maxOrders-1] != fmt.Sprint(3*maxOrders-1) || orders[0] != fmt.Sprint(2*maxOrders) {
		t.Error(orders)
	}
}
