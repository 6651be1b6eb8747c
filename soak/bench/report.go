package main

import (
	"errors"
	"fmt"
	"runtime"
	"time"

	"fencepost/soak/rig/figures"

	"golang.org/x/sys/unix"
)

// report is everything a run found out; its JSON form is out/bench.json.
type report struct {
	Started  time.Time         `json:"started"`
	Finished time.Time         `json:"finished"`
	Machine  machine           `json:"machine"`
	Versions map[string]string `json:"versions"`
	Settings map[string]any    `json:"settings"`

	Samples []sample       `json:"samples"`
	Counts  []countResult  `json:"counts"`
	Memory  []memoryResult `json:"memory"`
	Leaks   []leakResult   `json:"leaks"`

	Rows       []row     `json:"rows"`
	Pairs      []pair    `json:"pairs"`
	Resolution float64   `json:"resolution"`
	Verdicts   []verdict `json:"verdicts"`

	opts options
}

// machine says where the run took place, and how idle that was before it.
type machine struct {
	CPUs   int     `json:"cpus"`
	Model  string  `json:"model"`
	Kernel string  `json:"kernel"`
	Load   string  `json:"load_average_before"`
	Busy   float64 `json:"busy_before"` // share of the CPU time that others used in the second before the run
}

func newReport(opts options, begun time.Time) *report {
	r := &report{Started: begun, Versions: map[string]string{"go": runtime.Version()}, opts: opts}
	r.Settings = map[string]any{
		"rounds": opts.rounds, "seconds": opts.seconds, "pool": opts.pool, "scale": opts.scale, "sampling": opts.sampling,
		"pgbench_threads": opts.threads, "arms": opts.arms, "fifo": opts.fifo, "host_role": opts.hostRole, "tls": opts.tls,
	}
	r.Machine = machine{CPUs: runtime.NumCPU(), Model: cpuModel()}
	var uts unix.Utsname
	if unix.Uname(&uts) == nil {
		r.Machine.Kernel = unix.ByteSliceToString(uts.Release[:])
	}
	if l, err := proc.LoadAvg(); err == nil {
		r.Machine.Load = fmt.Sprintf("%.2f %.2f %.2f", l.Load1, l.Load5, l.Load15)
	}
	before := readMachineTime()
	time.Sleep(time.Second)
	r.Machine.Busy, _ = before.sharesSince()
	if r.Machine.Busy > 0.1 {
		progress("others use %.0f %% of this machine: only ratios within a round mean anything, and those little", r.Machine.Busy*100)
	}
	return r
}

func cpuModel() string {
	if all, _ := proc.CPUInfo(); len(all) > 0 && all[0].ModelName != "" {
		return all[0].ModelName
	}
	return runtime.GOARCH
}

// summarize derives the rows and verdicts from what was measured.
func (r *report) summarize() {
	if len(r.Samples) > 0 {
		r.Rows = summarizeRows(r.Samples, r.opts)
		r.Pairs = pairs(r.Samples, r.opts)
		r.Resolution = resolution(r.Pairs)
	}
	r.Verdicts = r.judge(aims)
}

// write prints the table and leaves it and the JSON in the output folder.
func (r *report) write() error {
	table := r.markdown()
	fmt.Print(table)
	return errors.Join(figures.SaveJSON(r.opts.out, "bench.json", r), figures.Save(r.opts.out, "bench.md", []byte(table)))
}
