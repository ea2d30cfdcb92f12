package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// The table of commands has a row for each command that users wait for, and a column for each size of a cluster. The lab is another
// process, so the figures are pxrun's alone.
const (
	commandsRow = "commands"
	// A command may cost half as much again for each node of the larger cluster, and seven times as much for six times the guests.
	nodesGrowth  = 1.5 * 32 / 3
	guestsGrowth = 7
	importMemory = 400 // MB
)

var sizes = []size{{3, 50}, {32, 500}, {32, 3000}}

// command is a row.
type command struct {
	name string
	run  func(context.Context, *trial) (measure, error)
}

// group is the rows that share a lab, in their order.
type group struct {
	speed      string // of the lab; "" for rows that need none
	mostGuests int    // 0 for all sizes
	commands   []command
}

const (
	inLab       = " -i site --lab"
	importLine  = "import root@198.51.100.11 --guests --force -o site/" + inLab
	upgradeArgs = " --arg containers=restart_container --arg soak=0s --arg reboot=always"
	upgradeLine = "apply rolling_upgrade --auto-approve" + upgradeArgs + inLab
	importName  = "import --guests"
)

var groups = []group{
	{commands: []command{
		{"version", line("version")},
		{"docs", line("docs migrate a container")},
		{"inventory list", line("inventory list -i site")},
	}},
	{speed: "1", commands: []command{
		{"status", line("status" + inLab)},
		{"status --no-readiness", line("status --no-readiness" + inLab)},
		{"status --failures", line("status --failures" + inLab)},
		{"status --updates", line("status --updates" + inLab)},
		{"doctor", line("doctor" + inLab)},
		{"exec", line("exec" + inLab + " large -- true")},
		{"snapshot", line("snapshot --force -o taken.json" + inLab)},
		{"init", line("init root@198.51.100.11" + inLab)},
		{"plan rolling_upgrade", line("plan rolling_upgrade" + upgradeArgs + inLab)},
		{"plan guest_upgrade", line(`plan guest_upgrade --arg tags=["patch"]` + inLab)},
		{"apply health_check", line("apply health_check --auto-approve" + inLab)},
		{"apply after 500 runs", afterManyRuns},
		{"Lua: a gate", line("gate gate.lua pve1" + inLab)},
		{"Lua: guests()", line("run list.lua" + inLab)},
		{"Lua: loop of config()", line("run loop.lua" + inLab)},
		{"Lua: loop of guest(id)", line("run lookup.lua" + inLab)},
		{"API: a cluster", served(readCluster)},
		{"API: plan rolling_upgrade", served(planUpgrade)},
		// The import replaces the site.
		{importName, line(importLine)},
		{"validate of the import", after(importLine, "validate site")},
		{"plan of the import", after(importLine, "plan"+inLab)},
		{"drift of the import", after(importLine, "drift"+inLab)},
		{"apply of the import", after(importLine, "apply --auto-approve"+inLab)},
	}},
	{speed: "20", commands: []command{
		{"upgrade of one node", line(upgradeLine + " --limit pve1")},
		{"report of that upgrade", after(upgradeLine+" --limit pve1", "report --html")},
		{"runs show of that upgrade", after(upgradeLine+" --limit pve1", "runs show last")},
	}},
	{speed: "20", mostGuests: 500, commands: []command{{"upgrade of all nodes", upgradeAll}}},
	{mostGuests: 500, commands: []command{{"rehearse one node, with its lab", line("rehearse --snapshot one.json --arg containers=restart_container --arg soak=0s")}}},
}

// trial is the site of one size, in the current folder.
type trial struct {
	site
	size
	report *report
	done   map[string]bool // command lines
}

// exitsOfFindings are the statuses with which a command reports differences and problems of the cluster.
var exitsOfFindings = []int{2}

// line measures a command line, whose words have no spaces.
func line(text string) func(context.Context, *trial) (measure, error) {
	return func(ctx context.Context, t *trial) (measure, error) {
		t.done[text] = true
		return run(ctx, t.pxrun(strings.Fields(text)...), exitsOfFindings...)
	}
}

// after is line for a command that needs the result of another one.
func after(first, text string) func(context.Context, *trial) (measure, error) {
	return func(ctx context.Context, t *trial) (measure, error) {
		if !t.done[first] {
			if m, err := line(first)(ctx, t); err != nil {
				return m, err
			}
		}
		return line(text)(ctx, t)
	}
}

// commands prints the table. It measures the other rows even if one fails.
func (r *report) commands(ctx context.Context, dir string) (failed error) {
	wanted, err := regexp.Compile(r.options.rows)
	if err != nil {
		return fmt.Errorf("-rows: %w", err)
	}
	fmt.Fprintf(r.out, "Seed %d. Processor time and peak memory for nodes/guests, and the growth of the time.\n%-32s", r.options.seed, "")
	for _, s := range sizes {
		fmt.Fprintf(r.out, "%18s", s)
	}
	fmt.Fprintln(r.out)
	for i, g := range groups {
		g.commands = lists.Filter(g.commands, func(c command) bool { return wanted.MatchString(c.name) })
		rows := map[string]series{}
		for _, s := range sizes {
			tooLarge := s.nodes > r.options.most || s.guests > r.options.guests || g.mostGuests > 0 && s.guests > g.mostGuests
			if len(g.commands) > 0 && !tooLarge {
				failed = errors.Join(failed, r.measureGroup(ctx, filepath.Join(dir, fmt.Sprint(i, "-", s.guests)), g, s, rows))
			}
		}
		for _, c := range g.commands {
			r.printCommand(c.name, rows[c.name])
		}
	}
	return errors.Join(failed, r.refusals(ctx, dir, wanted))
}

// measureGroup adds the measures of one size to rows.
func (r *report) measureGroup(ctx context.Context, dir string, g group, s size, rows map[string]series) error {
	if err := writeSite(dir, s, r.options.seed); err != nil {
		return err
	}
	if err := os.Chdir(dir); err != nil {
		return err
	}
	t := &trial{site{r.options.program, "site", filepath.Join(dir, "state")}, s, r, map[string]bool{}}
	measureAll := func() (failed error) {
		for _, c := range g.commands {
			m, err := r.profiled(fmt.Sprint(c.name, " ", s.guests), func() (measure, error) { return c.run(ctx, t) })
			if err != nil {
				m, failed = measure{}, errors.Join(failed, fmt.Errorf("%s at %s: %w", c.name, s, err))
			}
			rows[c.name] = append(rows[c.name], m)
		}
		return failed
	}
	if g.speed == "" {
		return measureAll()
	}
	return t.withLab(ctx, []string{"--snapshot", "all.json", "--speed", g.speed}, measureAll)
}

var notInFileName = regexp.MustCompile(`\W+`)

// profiled names the profile that a build of tools/profiled writes.
func (r *report) profiled(name string, do func() (measure, error)) (measure, error) {
	if r.options.profiles == "" {
		return do()
	}
	if err := os.Setenv("PXRUN_PROFILE", filepath.Join(r.options.profiles, notInFileName.ReplaceAllString(name, "-"))); err != nil {
		return measure{}, err
	}
	m, err := do()
	return m, errors.Join(err, os.Unsetenv("PXRUN_PROFILE"))
}

func megabytes(m measure) float64 { return float64(m.memory) * 1024 / 1e6 }

func (r *report) printCommand(name string, row series) {
	if slices.Contains(row, measure{}) {
		fmt.Fprintf(r.out, "%-32s FAILED\n", name)
		return
	}
	var cells, growth string
	for i, m := range row {
		cells += fmt.Sprintf("%8.2f s %4.0f MB", cpu(m), megabytes(m))
		if i == 0 {
			continue
		}
		ratio, limit := cpu(m)/cpu(row[i-1]), float64(guestsGrowth)
		if i == 1 {
			limit = nodesGrowth
		}
		if growth += fmt.Sprintf("  %4.1f ×", ratio); ratio > limit {
			growth += " GROWS TOO FAST"
		}
		if name == importName && megabytes(m) > importMemory {
			growth += " TOO MUCH MEMORY"
		}
	}
	fmt.Fprintf(r.out, "%-32s%-54s%s\n", name, cells, growth)
}
