package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/input"
	"github.com/pxrun/pxrun/internal/report"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/sourcegraph/conc"
)

// testSuffix is how the names of test files end.
const testSuffix = "_test.lua"

// testFiles finds the files that paths mean, each once. Folders whose names begin with a dot are left out.
func testFiles(paths, sites []string) ([]string, error) {
	if len(paths) == 0 {
		paths = []string{"."}
		if len(sites) > 0 {
			paths = []string{folderOf(sites[0])}
		}
	}
	var files []string
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return nil, invalid("%s: no such file or folder", path)
		case !info.IsDir():
			files = append(files, path)
			continue
		}
		err = filepath.WalkDir(path, func(at string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.IsDir() && at != path && strings.HasPrefix(d.Name(), "."):
				return filepath.SkipDir
			case !d.IsDir() && input.HasSuffix(d.Name(), testSuffix):
				files = append(files, at)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for i := range files {
		files[i] = filepath.Clean(files[i])
	}
	slices.Sort(files)
	if files = slices.Compact(files); len(files) == 0 {
		return nil, invalid("there is no file *%s in %s\nSee docs/testing.md for how to write one", testSuffix, list(paths))
	}
	return files, nil
}

func folderOf(path string) string {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return path
	}
	return filepath.Dir(path)
}

// testModules is the folder of what a test requires: lua/ beside its file or above its folder, or the folder itself if it is one.
func testModules(file string) string {
	folder, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		folder = filepath.Dir(file)
	}
	for _, dir := range []string{filepath.Join(folder, "lua"), filepath.Join(filepath.Dir(folder), "lua")} {
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			return dir
		}
	}
	return filepath.Join(folder, "lua")
}

// testJob is one test that is to be run, or a file that cannot be.
type testJob struct {
	file   string
	script *lua.Script
	test   luatest.Test
	number int
	broken string // why the file has no tests that could be run
}

// jobs reads the files. One that is wrong, or has no test, is a test that fails.
func (o testOptions) jobs(ctx context.Context, a *app, files []string) ([]testJob, error) {
	var jobs []testJob
	tests := 0
	for _, file := range files {
		broken := func(text string) {
			jobs = append(jobs, testJob{file: file, test: luatest.Test{Name: "the file can be read", Line: 1}, broken: text})
		}
		src, err := os.ReadFile(file)
		if err != nil {
			return nil, invalid("%w", err)
		}
		script, problems := lua.New(lua.Folder(testModules(file))).Compile(file, src)
		if problems.HasErrors() {
			broken(fmt.Sprintf("%s:%d: %s", file, problems[0].Subject.Start.Line, problems[0].Detail))
			continue
		}
		if err := a.tell(script.UnsetGlobals(luatest.API())); err != nil {
			return nil, err
		}
		found, err := luatest.Tests(ctx, script, lua.Limits{Time: o.timeout})
		switch {
		case err != nil:
			broken(err.Error())
			continue
		case len(found) == 0:
			broken(file + ": there is no test in it; write test(\"…\", function() … end)")
			continue
		}
		tests += len(found)
		for i, t := range found {
			if o.only.MatchString(t.Name) {
				jobs = append(jobs, testJob{file: file, script: script, test: t, number: i})
			}
		}
	}
	if len(jobs) == 0 {
		return nil, invalid("none of the %s has a name that matches %q", report.Count(tests, "test"), o.run)
	}
	return jobs, nil
}

// testRunner runs tests.
type testRunner struct {
	app     *app
	options testOptions
	sites   []string
}

// results runs jobs, several at once, and tells of each as soon as those before it are told.
func (r *testRunner) results(ctx context.Context, jobs []testJob) iter.Seq[report.Tested] {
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
		for range min(r.options.parallel, len(jobs)) {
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
func (r *testRunner) run(ctx context.Context, job testJob) (t report.Tested) {
	t = report.Tested{File: job.file, Line: job.test.Line, Name: job.test.Name, Failure: job.broken}
	if job.broken != "" || ctx.Err() != nil {
		return t
	}
	began := time.Now()
	err := r.perform(ctx, job, &t)
	t.Took = time.Since(began)
	defer func() {
		for _, text := range []*string{&t.Failure, &t.Output, &t.Log} {
			*text = r.app.secrets.Redact(*text)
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

func (r *testRunner) perform(ctx context.Context, job testJob, t *report.Tested) (err error) {
	folder, err := filepath.Abs(filepath.Dir(job.file))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "pxrun-test-")
	if err != nil {
		return err
	}
	bench := &testBench{app: r.app, dir: dir, folder: folder, sites: r.sites, speed: r.options.speed}
	defer func() {
		t.Output = bench.last
		err = errors.Join(err, bench.Close())
	}()
	return luatest.Run(ctx, job.script, job.number, luatest.Call{
		Limits: lua.Limits{Time: r.options.timeout}, Bench: bench,
		Print: func(line string) {
			if len(t.Log)+len(line) < maxTestLog {
				t.Log += line + "\n"
			}
		},
	})
}
