// Command cmd puts Fencepost under load for minutes or hours and checks what comes back. It starts the soak runs in the other
// folders of soak, which know the program only from outside.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	// A run that is interrupted ends what it started, and reports.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := root().ExecuteContext(ctx)
	stop()
	if err != nil {
		os.Exit(1)
	}
}
