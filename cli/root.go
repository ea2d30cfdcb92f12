package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"al.essio.dev/pkg/shellescape"
	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/testbench"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/remote/sshx"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules"
	"github.com/spf13/cobra"
)

// app is what all commands share: the streams, the global flags, and the redactor of the secrets met so far.
type app struct {
	Streams
	global     globals
	secrets    secret.Redactor
	logger     *slog.Logger
	logFile    io.Closer
	logSecrets *secret.Redactor // the credentials found in answers; nil without --log
	command    string           // as it is written: "lab up"
	still      bool             // the report has no live part: the terminal is a prompt's
	typed      <-chan typedLine // a read of the terminal that is under way; those who ask take turns
	place      remedy.Place
	console    console
	logins     sshx.Logins // of all networks, if a person can be asked
	helpErr    error       // why no help was shown: cobra takes no error from there
	knownHosts sshx.KnownFiles
	loads      *controller.LoadCache // see readSecretsOnce
	// practice is the lab that the command is kept to; nil for those that people start.
	practice *testbench.Sandbox
	// hiddenPlan writes the plan that -q has left out, since nobody may be asked about it unseen.
	hiddenPlan func() error
	// onLab says that the command works on the site's lab: by its flag, or because its plan or run belongs there.
	onLab         atomic.Bool
	labByVariable bool // the environment has set --lab
	// plannedIn is the site folder of the saved plan that is applied. Its lab serves a checkout that has none.
	plannedIn string
	scope     commandScope
}

// globals are the flags that every command has.
type globals struct {
	inventory []string
	noColor   bool
	quiet     bool
	verbose   int
	json      bool
	stateDir  string
	log       string
}

// Main runs the command line and returns the exit code.
func Main(args []string, s Streams) int {
	if len(s.Modules.Names()) == 0 {
		s.Modules = module.NewRegistry(modules.All()...)
	}
	a := &app{Streams: s}
	a.openConsole()
	return a.main(context.Background(), args)
}

func (a *app) main(ctx context.Context, args []string) int {
	root := newRootCommand(a)
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		completions(a, root) // cobra never lets go of them, nor of what they know
	} else {
		args = expandOneDash(root, args)
	}
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Out)
	root.SetErr(a.Err)
	root.PersistentPreRunE = func(cmd *cobra.Command, words []string) (err error) {
		a.command = commandName(cmd)
		if err := a.chooseLab(cmd, words); err != nil {
			return err
		}
		a.announceWaits()
		a.logFile, err = a.openLog()
		return err
	}
	cmd, err := root.ExecuteContextC(ctx)
	a.console.waits.Close()
	if err = cmp.Or(err, a.helpErr); err != nil {
		a.global.json = a.global.json || wantsJSON(args)
		if a.command == "" && slices.Contains(args, "--lab") {
			a.onLab.Store(true) // the hint for an unknown command or flag must not lead to the real hosts
		}
		a.failWithCorrection(ctx, cmd, args, err)
	}
	if a.logFile != nil {
		a.logger.Debug("end", "command", cmd.CommandPath(), "exit", exitCode(err))
		_ = a.logFile.Close()
	}
	return exitCode(err)
}

// wantsJSON looks for --json where the command line itself is wrong and was not read to its end.
func wantsJSON(args []string) bool {
	for _, arg := range args {
		switch arg {
		case "--":
			return false
		case "--json", "--json=true":
			return true
		}
	}
	return false
}

func newRootCommand(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "pxrun",
		Short: "Set up, check and upgrade Proxmox VE clusters from HCL files, over SSH",
		Long: `pxrun reads HCL files that describe your Proxmox VE nodes and their configuration. It connects over SSH, shows the
planned changes, applies them, and verifies the result. Nothing is installed on the nodes.

  pxrun init root@NODE          write site.hcl from a node or cluster
  pxrun plan                    show what would change
  pxrun apply                   apply the changes; a second run changes nothing
  pxrun apply --lab             the same, against a simulated cluster
  pxrun status                  show the cluster's health

` + exitHelp(),
		SilenceErrors: true, SilenceUsage: true,
		Args: unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	groups := commands(a)
	for _, g := range groups {
		root.AddGroup(&cobra.Group{ID: g.title, Title: g.title + ":"})
		for _, cmd := range g.commands {
			cmd.GroupID = g.title
			root.AddCommand(cmd)
		}
	}
	a.globalFlags(root)
	root.SetFlagErrorFunc(flagError)
	root.CompletionOptions.DisableDefaultCmd = true
	wantSubcommands(root)
	a.addVersionFlag(root)
	a.addHelp(root, groups)
	useInputParsers(root)
	return root
}

func (a *app) globalFlags(root *cobra.Command) {
	f := root.PersistentFlags()
	f.StringArrayVarP(&a.global.inventory, "inventory", "i", nil, "`PATH` of a file or folder with the site; can be repeated")
	f.BoolVar(&a.global.noColor, "no-color", false, "disable coloured output; same as setting NO_COLOR")
	f.BoolVarP(&a.global.quiet, "quiet", "q", false, "show only warnings and failures")
	f.CountVarP(&a.global.verbose, "verbose", "v", "show all details and the output of remote commands; -vv also shows each remote command and its duration")
	f.BoolVar(&a.global.json, "json", false, "print JSON, one object per line (see docs/reference/events.md)")
	f.StringVar(&a.global.stateDir, "state-dir", "", "`FOLDER` for journals, locks and labs (default $PXRUN_STATE_DIR, else $XDG_STATE_HOME/pxrun)")
	f.StringVar(&a.global.log, "log", "", "write pxrun's debug log to this `FILE`")
}

// stateDir is where journals, locks and labs are kept.
func (a *app) stateDir() (string, error) {
	for _, dir := range []string{a.global.stateDir, a.Env("PXRUN_STATE_DIR")} {
		if dir != "" {
			return filepath.Abs(dir)
		}
	}
	if dir := a.Env("XDG_STATE_HOME"); dir != "" {
		return filepath.Join(dir, "pxrun"), nil
	}
	if a.Home == "" {
		return "", invalid("cannot find a home folder for pxrun's state; specify a state folder with --state-dir")
	}
	return filepath.Join(a.Home, ".local", "state", "pxrun"), nil
}

// stateFlag is what a printed command needs to find this command's state folder from any directory; "" without --state-dir.
func (a *app) stateFlag() string {
	dir, err := a.stateDir()
	if err != nil || a.global.stateDir == "" {
		return ""
	}
	return " --state-dir " + shellescape.Quote(dir)
}

// look says how reports to Out may look.
func (a *app) look() report.Look { return a.lookOn(a.OutTerminal) }

func (a *app) lookOn(terminal bool) report.Look {
	l := report.Look{Unicode: a.utf8(), Lab: a.onLab.Load(), Place: a.place, CommandFlags: func() string { return a.commandFlags("") }}
	l.WholeSite = a.scope.nameWholeSite
	if terminal {
		l.Color = !a.global.noColor && a.Env("NO_COLOR") == "" && a.Env("TERM") != "dumb"
		l.Width = a.Width()
	}
	return l
}

func (a *app) level() report.Level {
	if a.global.quiet {
		return report.Quiet
	}
	return min(report.Level(a.global.verbose), report.Trace)
}

// fail tells why a command did not succeed. Everything passes the redactor: an error may quote what a host printed.
func (a *app) fail(cmd *cobra.Command, err error) {
	if errors.Is(err, errReported) {
		return
	}
	if a.global.json {
		if code := exitCode(err); code != exitChanges {
			question := cmp.Or(controller.QuestionOf(err), &resume.DoubtError{})
			_ = report.WriteObject(a.Out, errorObject{"error", commandName(cmd), code, a.secrets.Redact(explain(err)), question.Doubts, question.Answers})
		}
		return
	}
	if _, reported := errors.AsType[*controller.ScriptError](err); reported {
		unrecorded, ok := errors.AsType[*engine.UnrecordedError](err)
		if !ok {
			return
		}
		err = unrecorded
	}
	var exit *controller.Error
	if errors.As(err, &exit) && exit.Cause == nil {
		return
	}
	var diagnostics *controller.ProblemsError
	if errors.As(err, &diagnostics) {
		return // told by whoever read the files
	}
	if question := controller.QuestionOf(err); question != nil {
		_, _ = fmt.Fprintln(a.Err, a.resumeLook(a.ErrTerminal).Question(question))
	}
	look := a.lookOn(a.ErrTerminal)
	look.Lab, look.CommandFlags = false, nil // failureText sees to the commands
	_, _ = io.WriteString(a.Err, look.Problems([]report.Problem{{Text: a.failureText(err)}}))
}

// errorObject is the last line of a command that did not succeed, in the JSON form.
type errorObject struct {
	Type    string `json:"type"` // error
	Command string `json:"command"`
	Exit    int    `json:"exit"`
	Error   string `json:"error"`
	// Doubts and Answers are those of a refused resume.
	Doubts  []resume.Item   `json:"doubts,omitempty"`
	Answers []resume.Answer `json:"answers,omitempty"`
}

// commandName is the command as it is written: "modules show".
func commandName(cmd *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()))
}

// explain says in one text why a command did not succeed, what was said before included.
func explain(err error) string {
	var diagnostics *controller.ProblemsError
	if errors.As(err, &diagnostics) {
		n := 0
		for _, d := range diagnostics.List {
			if d.Severity == hcl.DiagError {
				n++
			}
		}
		return report.Count(n, "problem") + " in the files"
	}
	var exit *controller.Error
	if errors.As(err, &exit) && exit.Cause == nil {
		return exitMeaning(exit.Code)
	}
	return transport.Explain(err)
}
