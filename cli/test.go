package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"runtime"
	"time"

	"github.com/google/renameio/v2"
	"github.com/pxrun/pxrun/internal/controller"
	"github.com/pxrun/pxrun/internal/report"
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
		Use: "test [PATH...]", Short: "Run the tests of a site on simulated clusters", GroupID: groupLab,
		Long: long(`Runs Lua files that build a cluster in memory, let things go wrong there, run runbooks, modules and gates, and say what must come of it:
see docs/testing.md. PATH is such a file, or a folder in and below which all files *_test.lua are run; without one it is the folder of
the site in -i, else the current one. No test reaches a real host.

A failure tells the file and line, what was there and what should be, and what the last run printed.

  pxrun test
  pxrun test gates -i site.hcl --run 'replica'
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
	f.StringVar(&o.run, "run", "", "only tests whose name matches this regular `EXPRESSION`")
	f.DurationVar(&o.timeout, "timeout", 2*time.Minute, "how long one test may take")
	f.IntVar(&o.parallel, "parallel", 0, "how many tests run at once (default the number of processors)")
	f.Float64Var(&o.speed, "speed", testSpeed, "how many times faster than real time a lab goes while a command runs against it")
	f.StringVar(&o.format, "format", testsForPeople, "how results are written: text, tap or junit")
	f.StringVarP(&o.out, "output", "o", "", "write the results to this `FILE`, and the text for people to the terminal all the same")
	formats := []string{testsForPeople, testsAsTAP, testsAsJUnit}
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)) // it fails only for a flag that is not there
	return cmd
}

func (o *testOptions) check(json bool) (err error) {
	switch {
	case o.timeout <= 0:
		return invalid("--timeout is %s: a test needs some time", o.timeout)
	case o.speed <= 0:
		return invalid("--speed is %g: more than 0 is needed", o.speed)
	case json && o.format != testsForPeople:
		return invalid("--json is a format of its own: leave --format out")
	case o.parallel < 0:
		return invalid("--parallel is %d: at least 1 is needed", o.parallel)
	case o.format != testsForPeople && o.format != testsAsTAP && o.format != testsAsJUnit:
		return invalid("--format is %q; there are text, tap and junit", o.format)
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
	sites, err := controller.Absolute(a.global.inventory)
	if err != nil {
		return err
	}
	files, err := testFiles(o.paths, a.global.inventory)
	if err != nil {
		return err
	}
	began := a.Now()
	jobs, err := o.jobs(ctx, files)
	if err != nil {
		return err
	}
	r := &testRunner{app: a, options: o, sites: sites}
	live := !a.global.json && (o.format == testsForPeople || o.out != "")
	var all report.Tests
	for one := range r.results(ctx, jobs) {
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
		return report.WriteObject(a.Out, testObject{"test", t.File, t.Line, t.Name, t.Failure == "", t.Took.Seconds(), t.Failure, failedOutput(t)})
	case !live || a.global.quiet && t.Failure == "":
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
		return renameio.WriteFile(o.out, text.Bytes(), mode)
	}
	_, err = io.Copy(a.Out, &text)
	return err
}
