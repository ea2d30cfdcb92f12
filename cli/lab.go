package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/cobra"
)

func newLabCommand(a *app) *cobra.Command {
	var site siteOptions
	cmd := &cobra.Command{
		Use: "lab", Short: "Start and control simulated nodes, to try things safely",
		Long: long(`A lab is a simulated Proxmox VE cluster that pxrun builds from the inventory of a site. Each simulated host has a real
SSH server on a loopback port.

To use the running lab, add --lab to a command. If no lab is running, --lab starts a temporary one.

  pxrun lab up -i . --detach
  pxrun apply . --lab
  pxrun lab ssh -i . pve1
  pxrun lab fault add -i . power-off pve3
  pxrun lab down -i .`, exitOK),
		Args: checked(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	site.flags(cmd.PersistentFlags())
	cmd.AddCommand(newLabUpCommand(a, &site), newLabDownCommand(a, &site), newLabStatusCommand(a, &site), newLabSSHCommand(a, &site), newLabFaultCommand(a, &site), newLabGuestCommand(a, &site), newLabUpdatesCommand(a, &site))
	return cmd
}

// labUpOptions are the flags of lab up.
type labUpOptions struct {
	site    siteOptions
	detach  bool
	formed  bool
	speed   float64
	release string
	seed    uint64
	updates []string
	copyOf  string
	ready   int
}

func newLabUpCommand(a *app, site *siteOptions) *cobra.Command {
	var o labUpOptions
	cmd := &cobra.Command{
		Use: "up [PATH...]", Short: "Start the lab of a site",
		Long: long(`Starts a lab, which runs until you press Ctrl-C or run "pxrun lab down".

Cluster nodes start as fresh Proxmox VE installations, and other hosts as plain Debian. The nodes are already cluster
members, unless the site has a task that creates the cluster.

  pxrun lab up . --formed --detach
  pxrun apply rolling_upgrade . --lab`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.site = *site
			o.site.paths = args
			if o.formed && o.copyOf != "" {
				return invalid("use either --formed or --snapshot")
			}
			if o.detach {
				return runLabDetached(cmd.Context(), a, o)
			}
			if o.ready > 0 {
				if err := json.NewDecoder(a.In).Decode(&o.site.vars); err != nil {
					return fmt.Errorf("cannot read the variables from the parent process: %w", err)
				}
			}
			return runLabUp(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.detach, "detach", false, "run the lab in the background")
	f.BoolVar(&o.formed, "formed", false, "start with a cluster, shared storage, guests and pending updates")
	f.Float64Var(&o.speed, "speed", labsite.DefaultSpeed, "how many times faster than real time the lab runs")
	f.StringVar(&o.release, "pve", labsite.DefaultRelease, "version of Proxmox VE on the nodes")
	f.Uint64Var(&o.seed, "seed", 1, "random seed; the same seed produces the same IDs")
	f.StringSliceVar(&o.updates, "updates", nil, "updates to make available; `WHAT` is a kind such as \"release\" or \"kernel\" (see pxrun lab updates add --help)")
	f.StringVar(&o.copyOf, "snapshot", "", "copy the cluster in this snapshot `FILE` instead of creating fresh nodes")
	f.IntVar(&o.ready, "ready-fd", 0, "close this file descriptor when the lab is ready")
	_ = f.MarkHidden("ready-fd")
	return cmd
}

func runLabUp(ctx context.Context, a *app, o labUpOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	doc, err := a.loadForLab(ctx, o.site)
	if err != nil {
		return err
	}
	if a.labRuns(ctx, doc) {
		return invalid("the lab of this site is already running\nSee: pxrun lab status")
	}
	dir, err := a.labDir(doc)
	if err != nil {
		return err
	}
	made, err := makeLab(ctx, doc, o)
	if err != nil {
		return err
	}
	defer func() {
		made.Close()
		_ = os.Remove(dir) // only if it is empty
	}()
	access, err := made.Access(dir)
	if err != nil {
		return err
	}
	if err := a.showLab(access); err != nil {
		return err
	}
	if o.ready > 0 {
		if err := os.NewFile(uintptr(o.ready), "ready").Close(); err != nil {
			return err
		}
	} else if !a.global.json && !a.global.quiet {
		if _, err := fmt.Fprintln(a.Out, "\nThe lab runs until you press Ctrl-C."); err != nil {
			return err
		}
	}
	if err := made.Wait(ctx); err != nil && !errors.Is(context.Cause(ctx), errInterrupted) {
		return err
	}
	return nil
}

// makeLab starts the kind of lab that the flags ask for.
func makeLab(ctx context.Context, doc *runbooks.Document, o labUpOptions) (*lab.Lab, error) {
	options := labsite.Options{Release: o.release, Speed: o.speed, Seed: o.seed, Updates: o.updates, Tasks: doc}
	switch {
	case o.formed:
		return labsite.Sample(ctx, doc, options)
	case o.copyOf == "":
		return labsite.AsAssumed(ctx, doc, options)
	}
	s, err := labsite.ReadSnapshot(o.copyOf)
	if err != nil {
		return nil, err
	}
	made, _, err := labsite.Copy(ctx, s, doc.Site, options)
	return made, err
}

// runLabDetached starts this program again in the background, in a session of its own, and waits until its lab is ready.
func runLabDetached(ctx context.Context, a *app, o labUpOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	doc, err := a.load(ctx, o.site, false)
	if err != nil {
		return err
	}
	dir, err := a.labDir(doc)
	if err != nil {
		return err
	}
	if a.labRuns(ctx, doc) {
		return invalid("the lab of this site is already running\nSee: pxrun lab status")
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	logFile := filepath.Join(filepath.Dir(dir), filepath.Base(dir)+".log")
	if err := a.spawnLab(o, logFile); err != nil {
		return err
	}
	access, err := a.runningLab(ctx, doc)
	if err != nil {
		text, _ := os.ReadFile(logFile)
		return fmt.Errorf("the lab did not start: %s", bytes.TrimSpace(text))
	}
	return a.showLab(access)
}

// spawnLab returns when the background process has said that it is ready, or has ended.
func (a *app) spawnLab(o labUpOptions, logFile string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	state, err := a.stateDir()
	if err != nil {
		return err
	}
	out, err := os.OpenFile(logFile, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer out.Close()
	ready, done, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ready.Close()
	args := []string{
		"pxrun", "lab", "up", "--ready-fd", "3", "--no-color", "--state-dir", state,
		"--speed", strconv.FormatFloat(o.speed, 'f', -1, 64), "--pve", o.release, "--seed", strconv.FormatUint(o.seed, 10),
	}
	if o.formed {
		args = append(args, "--formed")
	}
	if o.copyOf != "" {
		args = append(args, "--snapshot", o.copyOf)
	}
	for _, u := range o.updates {
		args = append(args, "--updates", u)
	}
	vars, err := json.Marshal(o.site.vars) // by pipe: every user can read the arguments of a process
	if err != nil {
		return err
	}
	for _, v := range o.site.varFiles {
		args = append(args, "--var-file", v)
	}
	args = append(append(args, "--"), o.site.files(a)...)
	env := a.Environ
	if a.Env("GOGC") == "" {
		env = append(slices.Clone(env), "GOGC=200") // a lab of many nodes lives long: it may take memory rather than time
	}
	//nolint:noctx // it must outlive this process
	child := &exec.Cmd{Path: self, Args: args, Env: env, Stdin: bytes.NewReader(vars), Stdout: out, Stderr: out, ExtraFiles: []*os.File{done}, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	err = child.Start()
	_ = done.Close()
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, ready) // ends when the child closes its end, also by dying
	return errors.Join(err, child.Process.Release())
}

// labObject is a lab in the JSON form.
type labObject struct {
	Type         string            `json:"type"`
	IdentityFile string            `json:"identity_file"`
	KnownHosts   string            `json:"known_hosts"`
	SSHConfig    string            `json:"ssh_config"`
	Listen       map[string]string `json:"listen"`
	PID          int               `json:"pid"`
	Status       *lab.Status       `json:"status,omitempty"`
}

// showLab says how to reach the machines.
func (a *app) showLab(access lab.Access) error {
	if a.global.json {
		return report.WriteObject(a.Out, labObject{"lab", access.IdentityFile, access.KnownHosts, access.SSHConfig, access.Listen, access.PID, nil})
	}
	if a.global.quiet {
		return nil
	}
	a.noteStandIns(access.StandIns)
	if assumed := access.Spec.Assumed; len(assumed) > 0 {
		a.note(labsite.AssumedNote(assumed))
	}
	var rows [][]string
	for _, h := range access.Spec.Hosts {
		rows = append(rows, []string{h.Name, h.Address, access.Listen[h.Name], labKind(h)})
	}
	if err := report.Table(a.Out, []string{"host", "address", "listens on", "system"}, rows, a.look()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(a.Out, "\nLog in with: ssh -F %s %s\n", shellescape.Quote(access.SSHConfig), access.Spec.Hosts[0].Name)
	return err
}

func labKind(h lab.HostSpec) string {
	if h.PVE == "" {
		return "Debian"
	}
	return "Proxmox VE " + h.PVE
}

func newLabDownCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "down [PATH...]", Short: "Stop the lab of a site",
		Long: long("Stops the site's running lab, and deletes its files and data.", exitOK),
		RunE: func(cmd *cobra.Command, args []string) error {
			site.paths = args
			access, err := a.labIn(cmd.Context(), site.files(a)[0])
			if err != nil {
				return err
			}
			if _, err := access.Ask(cmd.Context(), lab.Request{Op: "down"}); err != nil {
				return err
			}
			if err := awaitEnd(cmd.Context(), access); err != nil {
				return err
			}
			(&view{app: a}).Info("Stopped the lab and removed its files.")
			return nil
		},
	}
}

// awaitEnd waits until a lab that was told to end has taken its files away.
func awaitEnd(ctx context.Context, access lab.Access) error {
	ctx, cancel := context.WithTimeoutCause(ctx, 10*time.Second, fmt.Errorf("the lab (process %d) did not stop", access.PID))
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err := lab.LoadAccess(access.Dir); errors.Is(err, lab.ErrNoLab) {
			_ = os.Remove(filepath.Join(filepath.Dir(access.Dir), filepath.Base(access.Dir)+".log"))
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// openLab finds the running lab of the site that flags and arguments name.
func (a *app) openLab(ctx context.Context, site siteOptions, paths []string) (lab.Access, error) {
	site.paths = paths
	doc, err := a.load(ctx, site, false)
	if err != nil {
		return lab.Access{}, err
	}
	access, err := a.runningLab(ctx, doc)
	if errors.Is(err, lab.ErrNoLab) {
		return lab.Access{}, noLab()
	}
	if err != nil {
		return access, err
	}
	return a.withNewHosts(ctx, access, doc)
}

func noLab() error { return invalid("no lab of this site is running\nStart it with: pxrun lab up") }

func newLabStatusCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "status [PATH...]", Short: "Show the lab of a site",
		Long: long(`Shows the hosts and faults of the running lab. For the health of its cluster, use "pxrun status --lab".`, exitOK),
		RunE: func(cmd *cobra.Command, args []string) error {
			access, err := a.openLab(cmd.Context(), *site, args)
			if err != nil {
				return err
			}
			answer, err := access.Ask(cmd.Context(), lab.Request{Op: "status"})
			if err != nil {
				return err
			}
			return a.showLabStatus(access, answer.Status)
		},
	}
}

func (a *app) showLabStatus(access lab.Access, s *lab.Status) error {
	if a.global.json {
		return report.WriteObject(a.Out, labObject{"lab", access.IdentityFile, access.KnownHosts, access.SSHConfig, access.Listen, access.PID, s})
	}
	var rows [][]string
	for _, h := range s.Hosts {
		power, member := "on", ""
		if !h.Up {
			power = "off"
		}
		if h.Node != nil {
			member = h.Node.Cluster
			if member != "" && !h.Node.Quorate {
				member += " (not quorate)"
			}
		}
		rows = append(rows, []string{h.Name, h.Address, h.Listen, power, member})
	}
	if err := report.Table(a.Out, []string{"host", "address", "listens on", "power", "cluster"}, rows, a.look()); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(a.Out, "\nLab time %s at speed %g, process %d\n", report.Duration(s.Elapsed), s.Speed, access.PID); err != nil {
		return err
	}
	for _, line := range labsite.NotTriedNotes(s.NotTried) {
		a.note(line)
	}
	for _, f := range s.Faults {
		if _, err := fmt.Fprintf(a.Out, "fault %s\n", f); err != nil {
			return err
		}
	}
	return nil
}

func newLabSSHCommand(a *app, site *siteOptions) *cobra.Command {
	return &cobra.Command{
		Use: "ssh HOST [-- COMMAND...]", Short: "Log in to a host in the lab",
		Long: long(`Runs the OpenSSH client with the lab's key and known hosts, and exits with the remote command's status.`, exitOK),
		Args: checked(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			access, err := a.openLab(cmd.Context(), *site, nil)
			if err != nil {
				return err
			}
			if _, ok := access.Listen[args[0]]; !ok {
				return invalid("the lab has no host %q; it has %s", args[0], labsite.HostNames(access.Spec))
			}
			return a.ssh(cmd.Context(), access, args)
		},
	}
}

// ssh hands the terminal over to OpenSSH.
func (a *app) ssh(ctx context.Context, access lab.Access, args []string) error {
	client, err := exec.LookPath("ssh")
	if err != nil {
		return fmt.Errorf("the OpenSSH client is not installed; to use another client, see the settings in %s", access.SSHConfig)
	}
	child := exec.CommandContext(ctx, client, append([]string{"-F", access.SSHConfig}, args...)...)
	child.Stdin, child.Stdout, child.Stderr, child.Env = a.In, output.Bare(a.Out), output.Bare(a.Err), a.Environ
	err = child.Run()
	if ended, ok := errors.AsType[*exec.ExitError](err); ok {
		return exitWith(ended.ExitCode())
	}
	return err
}
