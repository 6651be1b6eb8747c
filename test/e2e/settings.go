package e2e

import (
	"fmt"
	"time"
)

// DeferBegin turns that setting on.
const DeferBegin = "defer_begin = true"

// ShortWaitLimit is how long a client waits for a server when the test expects that there is none.
const ShortWaitLimit = time.Second

// ShortWait is the setting for that limit.
var ShortWait = []string{fmt.Sprintf("query_wait_timeout = %q", ShortWaitLimit)}

// LoginWait lets writes wait for a login and a fence on a machine that is busy: one that ends before closes its connection, and the next begins
// with a login again.
var LoginWait = []string{`query_wait_timeout = "5s"`}

// AfterHandover is answered only when the connection that listens for all clients has taken over the channels.
const AfterHandover = "SHOW client_encoding"

// PrepareUnnamed turns that setting on.
const PrepareUnnamed = "prepare_unnamed = true"

// CatalogStaysKnown keeps the catalog from expiring during a test, because no Parse is reused without it.
const CatalogStaysKnown = `catalog_interval = "1h"`
