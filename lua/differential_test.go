package lua_test

import (
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

var (
	firstSeed    = flag.Uint64("seed", 1, "the seed of the first generated program")
	programCount = flag.Uint64("programs", 500, "how many generated programs are compared with lua5.1")
)

// programsPerProcess is how many programs one lua5.1 runs.
const programsPerProcess = 250

func TestScenarioGeneratedProgramsAgreeWithLua(t *testing.T) {
	rules := readGrammar()
	end := *firstSeed + *programCount
	for first := *firstSeed; first < end && !t.Failed(); first += programsPerProcess {
		count := min(programsPerProcess, end-first)
		ours, theirs := make([]string, count), make([]string, count)
		for i := range count {
			ours[i], theirs[i] = rules.program(first + i)
		}
		for i, want := range printedByLua(t, theirs) {
			difference := firstDifference(want, printedByUs(t, ours[i]))
			if difference == "" {
				continue
			}
			seed := first + uint64(i)
			file := filepath.Join(t.ArtifactDir(), fmt.Sprint(seed, ".lua"))
			require.NoError(t, os.WriteFile(file, []byte(ours[i]), 0o600))
			t.Errorf("%s\nTo keep the program: go test ./lua -run %s -artifacts -programs 1 -seed %d", difference, t.Name(), seed)
		}
	}
}

// printedByLua runs programs in lua5.1. Outside CI the test is skipped if that is missing.
func printedByLua(t *testing.T, programs []string) []string {
	t.Helper()
	path, err := exec.LookPath("lua5.1")
	if err != nil && os.Getenv("CI") != "true" {
		t.Skip("lua5.1 is not installed")
	}
	require.NoError(t, err)
	var input strings.Builder
	for _, program := range programs {
		fmt.Fprintf(&input, "%d\n%s", len(program), program)
	}
	judge := exec.CommandContext(t.Context(), path, "testdata/programs/judge.lua")
	judge.Stdin, judge.Stderr = strings.NewReader(input.String()), t.Output()
	output, err := judge.Output()
	require.NoError(t, err)
	printed := strings.Split(string(output), "-- end of program\n")
	require.Len(t, printed, len(programs)+1)
	return printed[:len(programs)]
}

func printedByUs(t *testing.T, program string) string {
	script, problems := lua.New(nil).Compile("x.lua", []byte(program))
	if problems.HasErrors() {
		return problems.Error()
	}
	var printed strings.Builder
	_, err := script.Run(t.Context(), lua.Call{
		Limits: lua.Limits{Depth: 1000, Memory: 1 << 30, Output: 64 << 20},
		Print:  func(line string) { printed.WriteString(line + "\n") },
	})
	if err != nil {
		printed.WriteString("pxrun failed: " + err.Error())
	}
	return printed.String()
}

// firstDifference describes the first line in which two outputs differ; "" if none does.
func firstDifference(want, got string) string {
	wantLines, gotLines := strings.Split(want+"(end)", "\n"), strings.Split(got+"(end)", "\n")
	for i := range min(len(wantLines), len(gotLines)) {
		if wantLines[i] != gotLines[i] && !roughlyEqual(wantLines[i], gotLines[i]) {
			return fmt.Sprintf("line %d of the output differs\nlua5.1: %s\npxrun:  %s", i+1, wantLines[i], gotLines[i])
		}
	}
	return ""
}

// roughlyEqual compares two lines of the prelude's function roughly.
func roughlyEqual(want, got string) bool {
	var a, b float64
	_, err := fmt.Sscanf(want+" "+got, "~%g ~%g", &a, &b)
	return err == nil && math.Abs(a-b) <= 1e-13*min(math.Abs(a), math.Abs(b))
}
