package kubernetes

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"fencepost/soak/kubernetes/node"
	"fencepost/soak/rig/fetch"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/prometheus"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

// This file downloads and builds all that the steps need, because they have no network.

// plan is what the outer process hands to the inner one, as JSON.
type plan struct {
	Options    Options
	Began      time.Time
	Dir        string // for all files of the run
	Node       node.Folders
	Tested     build
	Released   build    // empty without the step upgrade
	Prometheus []string // its command line
}

// build is a version of Fencepost.
type build struct {
	Name      string // of its image
	Binary    string
	Packaging string
}

func (b build) chart() string { return filepath.Join(b.Packaging, "helm", "fencepost") }

func (b build) alertRules() string { return filepath.Join(b.Packaging, "monitoring", "alerts.yml") }

func (p *plan) say(out io.Writer, format string, args ...any) {
	fmt.Fprintf(out, "%4.0f s  %s\n", time.Since(p.Began).Seconds(), fmt.Sprintf(format, args...))
}

func (p *plan) prepare(ctx context.Context, out io.Writer) {
	p.Node.Dir = filepath.Join(p.Dir, "node")
	p.say(out, "fetching Kubernetes, Prometheus and the drivers; the first time takes minutes")
	p.Node.Programs = installPrograms(ctx, out)
	p.Prometheus = try.Get(prometheus.Fetch(ctx, p.Dir))
	try.To(pools.Fetch())

	p.say(out, "building the programs")
	p.Tested = p.buildTested(ctx)
	builds := []build{p.Tested}
	if slices.Contains(p.Options.Steps, "upgrade") {
		p.Released = buildLastRelease("fencepost-released")
		builds = append(builds, p.Released)
	}

	p.say(out, "building the images")
	try.To(p.Node.Lay())
	var images errgroup.Group
	images.Go(func() error { return p.Node.BuildBaseImages(ctx) })
	for _, b := range builds {
		containerfile := filepath.Join(b.Packaging, "Containerfile")
		images.Go(func() error { return p.Node.BuildFencepostImage(ctx, b.Name, containerfile, b.Binary) })
	}
	try.To(images.Wait())
}

func installPrograms(ctx context.Context, out io.Writer) (dir string) {
	cmd := exec.CommandContext(ctx, "scripts/kubernetes-programs.sh")
	cmd.Stderr = out
	printed, err := cmd.Output()
	if err != nil {
		try.To(fmt.Errorf("%s: %w", cmd, err))
	}
	return strings.TrimSpace(string(printed))
}

func (p *plan) buildTested(ctx context.Context) build {
	const name = "fencepost"
	if p.Options.LastRelease {
		return buildLastRelease(name)
	}
	binary := try.Get(product.Build(ctx, p.Options.Binary, p.Dir))
	return newBuild(name, binary, p.Options.Packaging)
}

func buildLastRelease(name string) build {
	binary, source, err := fetch.Release(fetch.LastRelease)
	try.To(err)
	return newBuild(name, binary, filepath.Join(source, "packaging"))
}

func newBuild(name, binary, packaging string) build {
	try.To(node.CheckStatic(binary))
	return build{Name: name, Binary: try.Get(filepath.Abs(binary)), Packaging: try.Get(filepath.Abs(packaging))}
}
