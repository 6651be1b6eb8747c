package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"

	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

const (
	windows            = 12
	windowTransactions = 100
	// An instruction that runs less often than this in a window belongs to a timer, a probe or the request that ends the window.
	minExecutions = windowTransactions / 20
	// markerFunction runs once for each HTTP request, before the answer. A request therefore ends a window at an exact point.
	// It must not block: callgrind misses later calls of a function whose goroutine has moved to another thread inside it.
	markerFunction = "net/http.parseRequestLine"
)

// callgrind is a Fencepost whose instructions are counted.
type callgrind struct {
	*product.Fencepost
	symbols symbols
	file    string // the dumps have this name and a number
	dumps   int
}

func (l *lab) countInstructions(ctx context.Context) {
	g := &callgrind{symbols: readSymbols(l.program), file: filepath.Join(l.dir, "dump")}
	config := underValgrind(l.config("fencepost", l.server.Addr(), ""), "--tool=callgrind", "--callgrind-out-file="+g.file,
		"--dump-before="+markerFunction, "--dump-instr=yes", "--dump-line=no", "--compress-pos=no")
	config.Settings["fencepost"]["auth_type"] = "scram-sha-256"
	g.Fencepost = try.Get(product.Start(ctx, config))
	defer g.Kill() //nolint:errcheck // How it ends is not measured.

	measured := newCounts(l.program)
	byLayer := newLayersTable()
	for _, load := range l.loads {
		fmt.Fprintln(os.Stderr, "counting", load.name)
		p := g.measure(ctx, load)
		measured.Instructions[load.name] = figures.Total(p) / windowTransactions
		byLayer.Add(append([]any{load.name}, p.byLayer(g.symbols.function)...)...)
		try.To(figures.Save(l.dir, load.name+".callgrind", p.format(g.symbols)))
	}
	fmt.Println(byLayer.Text(""))
	try.To(l.judge(measured))
}

// measure returns the profile of one undisturbed window.
func (g *callgrind) measure(ctx context.Context, l load) profile {
	c := connect(ctx, g.Addr)
	defer func() { c.Terminate() }() // The load may replace the connection.
	awaitCatalog(ctx, g.Fencepost, c)
	// The connection may have sequence values of another client or of the catalog's reader. Single statements work around those, which
	// costs more, and a transaction block has them discarded.
	c.run(ctx, load{transaction: tpcbLike}, 1)
	c.prepare(l)
	c.run(ctx, l, windowTransactions)
	g.dump(ctx)
	// The dumps are read afterwards, because the event loop changes its way of waiting after a pause.
	var files []string
	for range windows {
		c.run(ctx, l, windowTransactions)
		files = append(files, g.dump(ctx))
	}
	var profiles []profile
	for _, file := range files {
		profiles = append(profiles, g.read(file))
	}
	return cheapestByFunction(profiles, g.symbols.function)
}

// dump ends a window and returns the name of its file. Now and then callgrind writes a second, nearly empty dump for one request, which
// must not be taken for the next window.
func (g *callgrind) dump(ctx context.Context) string {
	try.Get(g.Get(ctx, "/healthz"))
	window := fmt.Sprint(g.file, ".", g.dumps+1)
	g.dumps = len(try.Get(filepath.Glob(g.file + ".*")))
	return window
}

// read returns the part of a dump that is due to transactions.
func (g *callgrind) read(file string) profile {
	p := try.Get(parseProfile(string(try.Get(os.ReadFile(file)))))
	maps.DeleteFunc(p, func(address uint64, count int) bool {
		return count < minExecutions || g.symbols.isIncidental(address)
	})
	if len(p) == 0 {
		try.To(fmt.Errorf("%s has no instruction of the program", file))
	}
	return p
}
