package testbench

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/sourcegraph/conc"
)

// Runner runs tests.
type Runner struct {
	Program  Program
	Sites    []string      // the paths of the site, for tests that name none
	Speed    float64       // of a lab while a command runs against it
	Timeout  time.Duration // of one test
	Parallel int           // how many tests run at once; at least 1
	// Secrets learns those of every site that a test loads, and masks them in the results.
	Secrets *secret.Redactor
	Now     func() time.Time
}

// Job is one test that is to be run, or a file that cannot be.
type Job struct {
	file   string
	script *lua.Script
	test   luatest.Test
	number int
	broken string // why the file has no tests that could be run
}

// Collect reads the files and returns the tests whose names match. A file that is wrong, or has no test, is a test
// that fails. warn is given the warnings of each file.
func (r *Runner) Collect(
	ctx context.Context, files []string, only *regexp.Regexp, warn func(diag.List) error,
) ([]Job, error) {
	var jobs []Job
	tests := 0
	for _, file := range files {
		broken := func(text string) {
			jobs = append(jobs, Job{file: file, test: luatest.Test{Name: "the file can be read", Line: 1}, broken: text})
		}
		src, err := input.ReadFile(file, lua.MaxSource)
		if err != nil {
			return nil, controller.Invalid("%w", err)
		}
		script, problems := lua.New(lua.Folder(luafile.TestModules(file))).Compile(file, src)
		if problems.HasErrors() {
			broken(fmt.Sprintf("%s:%d: %s", file, problems[0].Subject.Start.Line, problems[0].Detail))
			continue
		}
		if err := warn(script.UnsetGlobals(luatest.API())); err != nil {
			return nil, err
		}
		found, err := luatest.Tests(ctx, script, lua.Limits{Time: r.Timeout})
		switch {
		case err != nil:
			broken(err.Error())
			continue
		case len(found) == 0:
			broken(file + ": the file contains no test; write test(\"…\", function() … end)")
			continue
		}
		tests += len(found)
		for i, t := range found {
			if only.MatchString(t.Name) {
				jobs = append(jobs, Job{file: file, script: script, test: t, number: i})
			}
		}
	}
	if len(jobs) == 0 {
		return nil, controller.Invalid("none of the %s has a name that matches %q", report.Count(tests, "test"), only)
	}
	return jobs, nil
}

// Results runs jobs, several at once, and tells of each as soon as those before it are told.
func (r *Runner) Results(ctx context.Context, jobs []Job) iter.Seq[report.Tested] {
	return func(yield func(report.Tested) bool) {
		ctx, cancel := context.WithCancel(ctx)
		done := make([]chan report.Tested, len(jobs))
		for i := range done {
			done[i] = make(chan report.Tested, 1)
		}
		next := make(chan int, len(jobs))
		for i := range jobs {
			next <- i
		}
		close(next)
		var workers conc.WaitGroup
		defer workers.Wait()
		defer cancel()
		for range min(r.Parallel, len(jobs)) {
			workers.Go(func() {
				for i := range next {
					done[i] <- r.run(ctx, jobs[i])
				}
			})
		}
		for i := range done {
			if !yield(<-done[i]) {
				return
			}
		}
	}
}

// maxTestLog is how many bytes of what a test prints are kept.
const maxTestLog = 64 << 10

// run runs one test, with labs that nobody else has.
func (r *Runner) run(ctx context.Context, job Job) (t report.Tested) {
	t = report.Tested{File: job.file, Line: job.test.Line, Name: job.test.Name, Failure: job.broken}
	if job.broken != "" || ctx.Err() != nil {
		return t
	}
	began := time.Now()
	err := r.perform(ctx, job, &t)
	t.Took = time.Since(began)
	defer func() {
		for _, text := range []*string{&t.Failure, &t.Output, &t.Log, &t.NotTried} {
			*text = r.Secrets.Redact(*text)
		}
	}()
	if err != nil {
		t.Failure = err.Error()
		if at, ok := errors.AsType[*lua.Error](err); ok && len(at.Trace) > 1 && (at.Caller == "" || len(at.Trace) > 2) {
			t.Failure += "\n  called from " + strings.Join(at.Trace[1:], "\n  called from ")
		}
		if limit, ok := errors.AsType[*lua.LimitError](err); ok && limit.Limit == "time" {
			t.Failure += "\n  raise the limit with --timeout"
		}
	}
	return t
}

func (r *Runner) perform(ctx context.Context, job Job, t *report.Tested) (err error) {
	folder, err := filepath.Abs(filepath.Dir(job.file))
	if err != nil {
		return err
	}
	sites, err := controller.Absolute(r.Sites)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "pxrun-test-")
	if err != nil {
		return err
	}
	b := &bench{runner: r, dir: dir, folder: folder, sites: sites}
	defer func() {
		t.Output, t.NotTried = b.last, b.notTried()
		err = errors.Join(err, b.Close())
	}()
	return luatest.Run(ctx, job.script, job.number, luatest.Call{
		Limits: lua.Limits{Time: r.Timeout}, Bench: b,
		Print: func(line string) {
			if len(t.Log)+len(line) < maxTestLog {
				t.Log += line + "\n"
			}
		},
	})
}
