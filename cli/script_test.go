package cli_test

import (
	"context"
	"encoding/xml"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/lab"
	"github.com/rogpeppe/go-internal/testscript"
)

func TestMain(m *testing.M) {
	testscript.Main(suite{m}, map[string]func(){
		"pxrun": func() {
			os.Args = hasten(os.Args)
			swiftLab()
			streams := cli.SystemStreams()
			if columns, err := strconv.Atoi(os.Getenv("TEST_COLUMNS")); err == nil { // the output is laid out for a terminal
				streams.OutTerminal, streams.Width = true, func() int { return columns }
			}
			os.Exit(cli.Main(os.Args[1:], streams))
		},
	})
}

// scriptSpeed is how fast labs run that a script starts without a speed of its own: most of a script's time is their nodes' time.
const scriptSpeed = "60"

// hasten adds that speed to a command line that starts a lab.
func hasten(args []string) []string {
	if len(args) < 3 || args[1] != "lab" || args[2] != "up" || slices.Contains(args, "--speed") {
		return args
	}
	return slices.Insert(slices.Clone(args), 3, "--speed", scriptSpeed)
}

// TestScripts runs the built command line. Scripts in testdata/script name what they show; see README.md there.
func TestScripts(t *testing.T) { runScripts(t, "testdata/script") }

// TestScenarios runs the scripts that wait long for their labs: `make scenarios`.
func TestScenarios(t *testing.T) { runScripts(t, "testdata/scenario") }

func runScripts(t *testing.T, dir string) {
	t.Helper()
	examples, err := filepath.Abs("../examples")
	if err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Dir: dir, RequireExplicitExec: true, RequireUniqueNames: true, UpdateScripts: updatesExpected(),
		Setup: func(env *testscript.Env) error {
			state := filepath.Join(env.WorkDir, ".state")
			home := filepath.Join(env.WorkDir, ".home")
			env.Setenv("EXAMPLES", examples)
			env.Setenv("PXRUN_STATE_DIR", state)
			env.Setenv("HOME", home)
			env.Setenv("LC_ALL", "C.UTF-8")
			env.Setenv("TERM", "xterm")
			env.Setenv("GOGC", os.Getenv("GOGC"))
			env.Setenv("GOMAXPROCS", os.Getenv("GOMAXPROCS"))
			env.Setenv("MUTANT", os.Getenv("MUTANT")) // for tools/mutants
			env.Setenv(swiftEnv, swift())
			env.Setenv(raceEnv, os.Getenv(raceEnv))
			env.Defer(func() { endLabs(state) })
			return os.MkdirAll(home, 0o700)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"code": exitCode, "await": await, "secretless": secretless, "bigfile": bigFile, "writes": writes, "junit": junit, "page": typePage,
			"fits": fits,
		},
	})
}

// updatesExpected reads the flag -update, which the tests inside the package declare.
func updatesExpected() bool { return flag.Lookup("update").Value.String() == "true" }

// endLabs takes down what a script left running.
func endLabs(state string) {
	dirs, _ := filepath.Glob(filepath.Join(state, "lab", "*"))
	for _, dir := range dirs {
		access, err := lab.LoadAccess(dir)
		if err != nil || access.PID == os.Getpid() {
			continue
		}
		// The number of a lab that was killed may be that of another process by now.
		command, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(access.PID), "cmdline"))
		if strings.Contains(string(command), "\x00lab\x00up\x00") {
			_ = syscall.Kill(access.PID, syscall.SIGTERM)
		}
	}
}

// exitCode runs a command that must end with a status: code 3 pxrun validate x.hcl.
func exitCode(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code STATUS COMMAND [ARGUMENT...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	err = ts.Exec(args[1], args[2:]...)
	got := 0
	var ended *exec.ExitError
	switch {
	case errors.As(err, &ended):
		got = ended.ExitCode()
	default:
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("%s ended with %d, not %d\n[stdout]\n%s[stderr]\n%s", strings.Join(args[1:], " "), got, want, ts.ReadFile("stdout"), ts.ReadFile("stderr"))
	}
}

// await repeats a command until its output matches: await 'pve3 .*failed' pxrun runs show.
func await(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: await PATTERN COMMAND [ARGUMENT...]")
	}
	wanted, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	deadline := time.NewTimer(2 * time.Minute)
	defer deadline.Stop()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for {
		_ = ts.Exec(args[1], args[2:]...) // it may fail until it succeeds
		if out := ts.ReadFile("stdout") + ts.ReadFile("stderr"); wanted.MatchString(out) {
			return
		} else {
			select {
			case <-tick.C:
			case <-deadline.C:
				ts.Fatalf("%s never showed %q; last:\n%s", strings.Join(args[1:], " "), args[0], out)
			}
		}
	}
}

// fits fails if the last output has more lines, or a longer one, than a screen: fits LINES COLUMNS. 0 columns is any width.
func fits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: fits LINES COLUMNS")
	}
	height, err := strconv.Atoi(args[0])
	ts.Check(err)
	width, err := strconv.Atoi(args[1])
	ts.Check(err)
	lines := strings.Split(strings.TrimSuffix(ts.ReadFile("stdout"), "\n"), "\n")
	if len(lines) > height {
		ts.Fatalf("the output has %d lines", len(lines))
	}
	for _, line := range lines {
		if width > 0 && len([]rune(line)) > width {
			ts.Fatalf("this line is too long: %s", line)
		}
	}
}

// secretless fails if a text is in the last output or in any file of the state folder.
func secretless(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: secretless TEXT")
	}
	for _, name := range []string{"stdout", "stderr"} {
		if strings.Contains(ts.ReadFile(name), args[0]) {
			ts.Fatalf("%s shows the secret:\n%s", name, ts.ReadFile(name))
		}
	}
	state := ts.Getenv("PXRUN_STATE_DIR")
	ts.Check(filepath.WalkDir(state, func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if err == nil && strings.Contains(string(content), args[0]) {
			ts.Fatalf("%s holds the secret", path)
		}
		return err
	}))
}

// writes forgets what was written in the labs, or fails if anything was since: writes forget, writes none.
// writes lists allows only a refresh of the package lists.
func writes(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 || !slices.Contains([]string{"forget", "none", "lists"}, args[0]) {
		ts.Fatalf("usage: writes forget|none|lists")
	}
	files, err := filepath.Glob(filepath.Join(ts.Getenv("PXRUN_STATE_DIR"), "lab", "*", "lab.json"))
	ts.Check(err)
	for _, file := range files {
		access, err := lab.LoadAccess(filepath.Dir(file))
		ts.Check(err)
		made, err := access.Writes(context.Background(), args[0] == "forget")
		ts.Check(err)
		made = slices.DeleteFunc(made, func(w lab.Write) bool { return w.User == "" }) // daemons write all the time
		if args[0] == "lists" {
			made = slices.DeleteFunc(made, func(w lab.Write) bool { return w.Path == "/var/lib/apt/lists" })
		}
		if args[0] != "forget" && len(made) > 0 {
			ts.Fatalf("written: %+v", made)
		}
	}
}

// junit reads a file of test results as CI systems do, and compares how many tests and failures it has: junit FILE TESTS FAILURES.
func junit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: junit FILE TESTS FAILURES")
	}
	var results struct {
		XMLName  xml.Name `xml:"testsuites"`
		Tests    string   `xml:"tests,attr"`
		Failures string   `xml:"failures,attr"`
		Cases    []struct {
			Name    string  `xml:"name,attr"`
			Time    float64 `xml:"time,attr"`
			Failure *struct {
				Message string `xml:"message,attr"`
				Text    string `xml:",chardata"`
			} `xml:"failure"`
		} `xml:"testsuite>testcase"`
	}
	ts.Check(xml.Unmarshal([]byte(ts.ReadFile(args[0])), &results))
	failures := 0
	for _, c := range results.Cases {
		if c.Name == "" || c.Failure != nil && !strings.HasPrefix(c.Failure.Text, c.Failure.Message) {
			ts.Fatalf("the test %+v does not tell what it is", c)
		}
		if c.Failure != nil {
			failures++
		}
	}
	if results.Tests != args[1] || results.Failures != args[2] || strconv.Itoa(len(results.Cases)) != args[1] || strconv.Itoa(failures) != args[2] {
		ts.Fatalf("%s says %s tests and %s failures, and has %d and %d", args[0], results.Tests, results.Failures, len(results.Cases), failures)
	}
}

// bigFile writes a file of so many bytes: bigfile NAME BYTES TEXT, the text being repeated.
func bigFile(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: bigfile NAME BYTES TEXT")
	}
	size, err := strconv.Atoi(args[1])
	ts.Check(err)
	text := strings.Repeat(args[2]+"\n", size/(len(args[2])+1)+1)
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(text[:size]), 0o600))
}
