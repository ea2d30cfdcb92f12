package system_test

import (
	"strconv"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

func footprintOf(t *testing.T, task [2]string) traits.Footprint {
	t.Helper()
	f, declared := testkit.Args(t, get(t, task[0]), task[1]).(traits.Footprinter)
	require.True(t, declared, task[0])
	return f.Footprint()
}

func TestWhichTasksAffectEachOther(t *testing.T) {
	var (
		command  = [2]string{"command", `run = "true"`}
		read     = [2]string{"command", "run = \"true\"\nread_only = true"}
		cleaner  = [2]string{"command", "run = \"true\"\nremoves = \"/srv/*.old\""}
		oldFile  = [2]string{"file", "path = \"/srv/a.old\"\ncontent = \"x\""}
		line     = [2]string{"line", "path = \"/srv/a.old\"\nline = \"x\""}
		unitFile = [2]string{"file", "path = \"/etc/systemd/system/a.service\"\ncontent = \"x\""}
		started  = [2]string{"service", "name = \"a\"\nstate = \"started\""}
		restart  = [2]string{"service", "name = \"a\"\nstate = \"restarted\""}
		install  = [2]string{"package", `names = ["vim"]`}
		backup   = [2]string{"file", "path = \"/srv/b\"\ncontent = \"x\"\nbackup = true"}
		noBackup = [2]string{"file", "path = \"/srv/b.pxrun~\"\nstate = \"absent\""}
		wait     = [2]string{"wait_for", `port = 80`}
	)
	for _, test := range []struct {
		first, then [2]string
		affects     bool
	}{
		{command, oldFile, true}, {read, oldFile, false}, {oldFile, read, true}, {oldFile, command, false},
		{oldFile, line, true}, {unitFile, line, false}, {oldFile, cleaner, true}, {unitFile, cleaner, false},
		{unitFile, started, true}, {oldFile, started, false}, {restart, started, true}, {install, restart, false},
		{install, line, true}, {restart, wait, true}, {wait, read, true}, {wait, oldFile, false},
		{backup, noBackup, true},
	} {
		first, then := footprintOf(t, test.first), footprintOf(t, test.then)
		change := certainty.Change{Reach: first.Writes, Paths: first.WritePaths}
		assert.Equal(t, test.affects, change.Affects(certainty.Reader{Reach: then.Reads, Paths: then.ReadPaths}), "%q, then %q", test.first, test.then)
	}
}

func TestAChangingCommandHasItsOutput(t *testing.T) {
	for _, test := range []struct {
		module, args string
		fails        bool
		stdout       string
		exit         int64
	}{
		{"command", "run = \"echo t0ken; exit 3\"\nok_exit = [3]", false, "t0ken", 3},
		{"command", `run = "echo why; exit 2"`, true, "why", 2},
		{"script", `content = "echo from a script"`, false, "from a script", 0},
	} {
		target, _ := local(t)
		target.UsesOutputs = true
		m := get(t, test.module)
		changes, err := m.Plan(t.Context(), target, testkit.Args(t, m, test.args))
		require.NoError(t, err)
		assert.Equal(t, test.fails, changes[0].Apply(t.Context(), target) != nil)
		want := cty.ObjectVal(map[string]cty.Value{"stdout": cty.StringVal(test.stdout), "stderr": cty.StringVal(""), "exit": cty.NumberIntVal(test.exit)})
		assert.True(t, want.RawEquals(m.Outputs().Encode(target.Outputs)), "%#v", target.Outputs)
	}
}

func TestAShortenedOutputIsNoResult(t *testing.T) {
	const size = 3 << 20
	for _, used := range []bool{true, false} {
		target, _ := local(t)
		target.UsesOutputs = used
		m := get(t, "command")
		changes, err := m.Plan(t.Context(), target, testkit.Args(t, m, `run = "yes | head -c `+strconv.Itoa(size)+`"`))
		require.NoError(t, err)
		require.NoError(t, changes[0].Apply(t.Context(), target))
		if used {
			assert.Len(t, m.Outputs().Encode(target.Outputs).GetAttr("stdout").AsString(), size-1)
		} else {
			assert.Nil(t, target.Outputs)
		}
	}
}

func TestReadsOfTheClockAreVolatile(t *testing.T) {
	for code, want := range map[string]bool{
		"date +%s": true, "echo r$(/bin/date -I)": true, "head -c 4 /dev/urandom": true, "cat /srv/date": false, "update -n": false,
	} {
		assert.Equal(t, want, footprintOf(t, [2]string{"command", "read_only = true\nrun = " + strconv.Quote(code)}).Volatile, code)
	}
}

func TestADeclarationOverridesTheDefaultOfVolatile(t *testing.T) {
	assert.True(t, footprintOf(t, [2]string{"command", "read_only = true\nvolatile = true\nrun = \"stamp.sh\""}).Volatile)
	assert.False(t, footprintOf(t, [2]string{"command", "read_only = true\nvolatile = false\nrun = \"date\""}).Volatile)
}

func TestOnlyIfDoesNotShowTheResultOfACommand(t *testing.T) {
	for guard, shows := range map[string]bool{"creates": true, "unless": true, "only_if": false} {
		args := "run = \"true\"\n" + guard + ` = "/bin/true"`
		require.Equal(t, shows, footprintOf(t, [2]string{"command", args}).GuardShowsResult, guard)
	}
}
