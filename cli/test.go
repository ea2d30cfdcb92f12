package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"runtime"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/testbench"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/spf13/cobra"
)

// testOptions are the flags of test.
type testOptions struct {
	paths    []string
	run      string
	timeout  time.Duration
	parallel int
	speed    float64
	format   string
	out      string

	only *regexp.Regexp
}

// The formats of results.
const (
	testsForPeople = "text"
	testsAsTAP     = "tap"
	testsAsJUnit   = "junit"
)

func newTestCommand(a *app) *cobra.Command {
	var o testOptions
	cmd := &cobra.Command{
		Use: "test [PATH...]", Short: "Run the tests of a site on simulated clusters",
		Long: long(`Runs Lua tests of your runbooks, modules and gates on simulated clusters. Tests never contact real hosts. See
docs/reference/testing.md.

PATH is a test file, or a folder that is searched for *_test.lua files. The default is the folder of the site in -i, or
the current folder.

A failure shows its place, the actual and expected values, and the last run's output.

  pxrun test
  pxrun test gates -i . --run 'replica'
  pxrun test --format junit -o results.xml`, exitOK, exitFailed, exitInterrupted),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.paths = args
			if err := o.check(a.global.json); err != nil {
				return err
			}
			return runTests(cmd.Context(), a, o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.run, "run", "", "run only tests whose name matches this regular `EXPRESSION`")
	f.DurationVar(&o.timeout, "timeout", 2*time.Minute, "time limit for each test")
	f.IntVar(&o.parallel, "parallel", 0, "number of tests to run in parallel (default: the number of CPUs)")
	f.Float64Var(&o.speed, "speed", testbench.DefaultSpeed, "how many times faster than real time a test's lab runs during a command")
	f.StringVar(&o.format, "format", testsForPeople, "output format: text, tap or junit")
	f.StringVarP(&o.out, "output", "o", "", "write the results to this `FILE`; the terminal still shows them as text")
	formats := []string{testsForPeople, testsAsTAP, testsAsJUnit}
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)) // it fails only for a flag that is not there
	return cmd
}

func (o *testOptions) check(json bool) (err error) {
	switch {
	case o.timeout <= 0:
		return invalid("invalid --timeout %s: it must be above 0", o.timeout)
	case o.speed <= 0:
		return invalid("invalid --speed %g: it must be above 0", o.speed)
	case json && o.format != testsForPeople:
		return invalid("--json cannot be combined with --format")
	case o.parallel < 0:
		return invalid("invalid --parallel %d: it must be at least 1", o.parallel)
	case o.format != testsForPeople && o.format != testsAsTAP && o.format != testsAsJUnit:
		return invalid("invalid --format %q: use text, tap or junit", o.format)
	}
	if o.parallel == 0 {
		o.parallel = runtime.GOMAXPROCS(0)
	}
	if o.only, err = regexp.Compile(o.run); err != nil {
		return invalid("--run: %w", err)
	}
	return nil
}

func runTests(ctx context.Context, a *app, o testOptions) error {
	ctx, stop := interruptible(ctx, a.Streams)
	defer stop()
	files, err := testbench.Files(o.paths, a.global.inventory)
	if err != nil {
		return err
	}
	began := a.Now()
	r := &testbench.Runner{
		Program: testProgram{a}, Sites: a.global.inventory, Speed: o.speed, Timeout: o.timeout, Parallel: o.parallel,
		Secrets: &a.secrets, Now: a.Now,
	}
	jobs, err := r.Collect(ctx, files, o.only, a.tell)
	if err != nil {
		return err
	}
	live := !a.global.json && (o.format == testsForPeople || o.out != "")
	var all report.Tests
	for one := range r.Results(ctx, jobs) {
		if ctx.Err() != nil {
			break // what an interrupt has cut off has not failed
		}
		all = append(all, one)
		if err := a.showTest(one, live); err != nil {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	took := a.Now().Sub(began)
	if live && (!a.global.quiet || all.Failed() > 0) {
		if err := a.look().WriteTestSummary(a.Out, all, took); err != nil {
			return err
		}
	}
	if err := a.writeTests(o, all, took); err != nil {
		return err
	}
	if all.Failed() > 0 {
		return exitWith(exitFailed)
	}
	return nil
}

// testObject is a test in the JSON form.
type testObject struct {
	Type     string  `json:"type"` // test
	File     string  `json:"file"`
	Line     int     `json:"line"`
	Name     string  `json:"name"`
	OK       bool    `json:"ok"`
	Duration float64 `json:"duration"` // seconds
	Failure  string  `json:"failure,omitempty"`
	Output   string  `json:"output,omitempty"`
	NotTried string  `json:"not_tried,omitempty"`
}

// failedOutput is the output that explains a failure; of a test that passed nobody asks for it.
func failedOutput(t report.Tested) string {
	if t.Failure == "" {
		return ""
	}
	return t.Output
}

func (a *app) showTest(t report.Tested, live bool) error {
	switch {
	case a.global.json:
		return report.WriteObject(a.Out, testObject{"test", t.File, t.Line, t.Name, t.Failure == "", t.Took.Seconds(), t.Failure, failedOutput(t), t.NotTried})
	case !live || a.global.quiet && t.Failure == "" && t.NotTried == "":
		return nil
	}
	return a.look().WriteTest(a.Out, t, a.global.verbose > 0)
}

// writeTests writes the results for programs, and those for people that are to go into a file.
func (a *app) writeTests(o testOptions, all report.Tests, took time.Duration) error {
	var text bytes.Buffer
	var err error
	switch {
	case o.format == testsAsTAP:
		err = report.WriteTAP(&text, all)
	case o.format == testsAsJUnit:
		err = report.WriteJUnit(&text, all, took)
	case o.out == "":
		return nil
	default:
		for _, t := range all {
			err = errors.Join(err, report.Look{Unicode: true}.WriteTest(&text, t, true))
		}
		err = errors.Join(err, report.Look{Unicode: true}.WriteTestSummary(&text, all, took))
	}
	if err != nil {
		return err
	}
	if o.out != "" {
		const mode = 0o644 // others read it, such as the CI's server
		return safefile.WriteFile(o.out, text.Bytes(), mode)
	}
	_, err = io.Copy(a.Out, &text)
	return err
}
