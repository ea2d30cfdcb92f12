package system_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// planAll plans tasks in their order, each written as "MODULE ARGUMENTS". It stops at the first that cannot be planned.
func (s scratch) planAll(tasks ...string) (plans [][]module.Change, err error) {
	defer func() { s.Earlier = nil }()
	for _, task := range tasks {
		name, args, _ := strings.Cut(task, " ")
		m := get(s.t, name)
		changes, err := testkit.TryPlan(s.t, m, s.Target, s.args(args))
		if err != nil {
			return plans, err
		}
		for _, c := range changes {
			s.Earlier = append(s.Earlier, traits.Planned(name, traits.Of(m).Effects, c))
		}
		plans = append(plans, changes)
	}
	return plans, nil
}

// describe has the summary of each change, with a question mark for a forecast.
func (s scratch) describe(changes []module.Change) (text string) {
	for _, c := range changes {
		text += strings.ReplaceAll(c.Summary, s.dir+"/", "")
		if c.Predicted != "" {
			text += "?"
		}
	}
	return text
}

func fileAt(name, more string) string { return fmt.Sprintf(`file path = "@/%s" | %s`, name, more) }
func lineAt(name, more string) string { return fmt.Sprintf(`line path = "@/%s" | %s`, name, more) }
func remove(name string) string       { return fileAt(name, `state = "absent"`) }
func folder(name string) string       { return fileAt(name, `state = "directory"`) }
func link(name, target string) string { return fileAt(name, `state = "link" | target = "`+target+`"`) }

func TestScenarioPlanOfFileTasksIsWhatTheRunDoes(t *testing.T) {
	const text, chmod, addLine = `content = "a\n"`, `mode = "0600"`, `line = "b" | create = true`
	for name, tt := range map[string]struct {
		before string
		tasks  []string
		last   string // what the last task plans
	}{
		"emptied":            {"mkdir d; touch d/x 'd/.a b'", []string{remove("d/x"), remove("d/.a b"), remove("d")}, "remove d"},
		"emptied, nested":    {"mkdir -p d/e; touch d/e/x", []string{remove("d/e/x"), remove("d/e"), remove("d")}, "remove d"},
		"emptied by a link":  {"mkdir d; touch d/x; ln -s d l", []string{remove("l/x"), remove("d")}, "remove d"},
		"filled and emptied": {"", []string{folder("d"), fileAt("d/x", text), remove("d/x"), remove("d")}, "remove d"},
		"create, chmod":      {"", []string{fileAt("x", text), fileAt("x", chmod)}, "change mode of x?"},
		"line, chmod":        {"", []string{lineAt("x", addLine), fileAt("x", chmod)}, "change mode of x?"},
		"chmod, chmod":       {"touch x", []string{fileAt("x", chmod), fileAt("x", `mode = "0644"`)}, "change mode of x"},
		"twice the same":     {"", []string{fileAt("x", text+" | "+chmod), fileAt("x", text+" | "+chmod)}, ""},
		"other content":      {"", []string{fileAt("x", text), fileAt("x", `content = "b"`)}, "change content of x"},
		"line, content":      {"echo a >x", []string{lineAt("x", addLine), fileAt("x", text)}, "change content of x?"},
		"remove, create":     {"echo a >x", []string{remove("x"), fileAt("x", text)}, "create file x"},
		"remove twice":       {"touch x", []string{remove("x"), remove("x")}, ""},
		"create, remove":     {"", []string{fileAt("x", text), remove("x")}, "remove x"},
		"line, remove":       {"", []string{lineAt("x", addLine), remove("x")}, "remove x"},
		"file to directory":  {"touch x", []string{remove("x"), folder("x"), fileAt("x/y", text)}, "create file x/y"},
		"file to link":       {"touch x", []string{remove("x"), link("x", "y")}, "link x to y"},
		"directory to file":  {"mkdir x", []string{remove("x"), fileAt("x", text)}, "create file x"},
		"made as a parent":   {"", []string{fileAt("d/x", "parents = true"), folder("d")}, ""},
		"create, line":       {"", []string{fileAt("x", text), lineAt("x", `line = "a"`)}, ""},
		"by another name":    {"mkdir d; ln -s d l", []string{folder("l/e"), fileAt("l/e/x", text), lineAt("d/e/x", `line = "a"`)}, ""},
		"remove, line":       {"echo b >x", []string{remove("x"), lineAt("x", addLine)}, "set a line in x"},
		"remove link, line":  {"echo b >y; ln -s y x", []string{remove("x"), lineAt("x", addLine)}, "set a line in x"},
		"switch link, line":  {"echo b >y; touch z; ln -s y x", []string{link("x", "z"), lineAt("x", addLine)}, "set a line in x?"},
		"switch link above":  {"mkdir a b; touch b/x; ln -s a l", []string{link("l", "b"), remove("l/x")}, "remove l/x?"},
		"command empties":    {"mkdir d; touch d/x", []string{`command run = "rm @/d/x"`, remove("d")}, "remove d?"},
		"command clears":     {"touch x", []string{`command run = "rm @/x"`, folder("x")}, "create directory x?"},
		"command narrows": {
			"printf 'k1\\nk2\\n' >x", []string{`command run = "echo k1 >@/x"`, lineAt("x", `line = "k" | match = "^k"`)}, "set a line in x?",
		},
	} {
		onBothShells(t, name, func(t *testing.T, s scratch) {
			s.sh(tt.before)
			plans, err := s.planAll(tt.tasks...)
			require.NoError(t, err)
			require.Equal(t, tt.last, s.describe(plans[len(plans)-1]))
			for i, task := range tt.tasks {
				name, args, _ := strings.Cut(task, " ")
				done := testkit.Converge(t, get(t, name), s.Target, s.args(args))
				require.Equal(t, testkit.Summaries(plans[i]), testkit.Summaries(done), task)
				for j, c := range done {
					require.Equal(t, []any{plans[i][j].Action, plans[i][j].Risk}, []any{c.Action, c.Risk}, task)
				}
			}
		})
	}
}

func TestScenarioPlanRefusesWhatEarlierFileTasksPrevent(t *testing.T) {
	for name, tt := range map[string]struct {
		before  string
		tasks   []string
		problem string
	}{
		"one file stays":  {"mkdir d; touch d/x d/.y", []string{remove("d/x"), remove("d")}, "not empty"},
		"a folder stays":  {"mkdir -p d/e; touch d/e/x", []string{remove("d/e/x"), remove("d")}, "not empty"},
		"filled":          {"mkdir d", []string{fileAt("d/e/x", "parents = true"), remove("d")}, "not empty"},
		"the backup":      {"mkdir d; touch d/x", []string{fileAt("d/x", `state = "absent" | backup = true`), remove("d")}, "not empty"},
		"another type":    {"", []string{folder("x"), fileAt("x", "")}, "is a directory, not a file"},
		"folder removed":  {"mkdir d; touch d/x", []string{remove("d/x"), remove("d"), fileAt("d/y", "")}, "does not exist"},
		"line in removed": {"touch x", []string{remove("x"), lineAt("x", `line = "a"`)}, "does not exist"},
	} {
		onBothShells(t, name, func(t *testing.T, s scratch) {
			s.sh(tt.before)
			plans, err := s.planAll(tt.tasks...)
			requireRefusal(t, err, tt.problem)
			require.Len(t, plans, len(tt.tasks)-1)
		})
	}
}

func TestLaterFileTaskShowsNothingOfAnEarlierSecret(t *testing.T) {
	target, _ := local(t)
	s := scratch{target, t, t.TempDir()}
	plans, err := s.planAll(fileAt("x", "content = secret.pw"), fileAt("x", `content = "b"`))
	require.NoError(t, err)
	require.Equal(t, "(what an earlier task writes)\n", plans[1][0].Before)
}

// Each change is planned twice and then made twice, as by two hosts that share the directory.
func TestScenarioFileTaskSucceedsAfterAnotherHostHasDoneTheSame(t *testing.T) {
	for name, tt := range map[string]struct{ before, task, look, want string }{
		"directory": {"", fileAt("a/d", `state = "directory" | parents = true`), "ls -A a", "d"},
		"with mode": {"", fileAt("d", `state = "directory" | mode = "0750" | owner = "root"`), "ls -A; stat -c %a d", "d\n750"},
		"file":      {"", fileAt("x", `content = "a"`), "ls -A; cat x", "x\na"},
		"link":      {"", link("x", "y"), "ls -A; readlink x", "x\ny"},
		"line":      {"touch x", lineAt("x", `line = "a"`), "cat x", "a"},
		"removal":   {"mkdir d", remove("d"), "ls -A", ""},
	} {
		onBothShells(t, name, func(t *testing.T, s scratch) {
			if s.dir == "/srv" {
				s.sh("mkdir -p /mnt/shared")
				s.dir = "/mnt/shared"
			}
			s.sh(tt.before)
			first, err := s.planAll(tt.task)
			require.NoError(t, err)
			second, err := s.planAll(tt.task)
			require.NoError(t, err)
			require.NoError(t, testkit.Apply(t.Context(), s.Target, append(first[0], second[0]...)))
			require.Equal(t, tt.want, s.sh(tt.look))
		})
	}
}

func TestBackupOnAShareKeepsTheOldContent(t *testing.T) {
	m := machine.New(machine.Options{Name: "pve1", Seed: 1})
	defer m.Close()
	s := scratch{testkit.NewTarget(t, "pve1", simulated{m}), t, "/srv"}
	s.sh("mkdir nas; mount -t nfs nas:/export /srv/nas; echo old >nas/x")
	plans, err := s.planAll(fileAt("nas/x", `content = "new" | backup = true`))
	require.NoError(t, err)
	require.Equal(t, map[string]int{"file /srv/nas/x": 1}, plans[0][0].Slots)
	require.NoError(t, testkit.Apply(t.Context(), s.Target, append(plans[0], plans[0]...)))
	require.Equal(t, "old", s.sh("cat nas/x.pxrun~"))

	plans, err = s.planAll(lineAt("nas/x", `line = "a"`))
	require.NoError(t, err)
	require.Equal(t, map[string]int{"file /srv/nas/x": 1}, plans[0][0].Slots, "all hosts hold the same slot")
}

func TestScenarioEditThatFailsBeforeItsWriteIsUntouched(t *testing.T) {
	for name, tt := range map[string]struct{ task, meanwhile string }{
		"file, rejected": {fileAt("d/x", `content = "b" | validate = "false %s"`), ""},
		"line, rejected": {lineAt("d/x", `line = "b" | validate = "false %s"`), ""},
		"unknown owner":  {fileAt("d/x", `content = "b" | owner = "99999999999999"`), ""},
		"link's owner":   {fileAt("d/y", `state = "link" | target = "x" | owner = "99999999999999"`), ""},
		"no folder":      {lineAt("d/y", `line = "b" | create = true`), "rm -r d"},
	} {
		t.Run(name, func(t *testing.T) {
			target, _ := local(t)
			s := scratch{target, t, t.TempDir()}
			s.sh("mkdir d; echo a >d/x")
			plans, err := s.planAll(tt.task)
			require.NoError(t, err)
			s.sh(tt.meanwhile)
			before := tree(t, s.dir)
			require.ErrorAs(t, testkit.Apply(t.Context(), target, plans[0]), new(*module.UntouchedError))
			require.Equal(t, before, tree(t, s.dir))
		})
	}
}

func TestDirectoryWhoseOwnerFailsIsNotUntouched(t *testing.T) {
	target, _ := local(t)
	s := scratch{target, t, t.TempDir()}
	plans, err := s.planAll(fileAt("d", `state = "directory" | owner = "99999999999999"`))
	require.NoError(t, err)
	err = testkit.Apply(t.Context(), target, plans[0])
	require.Error(t, err)
	require.NotErrorAs(t, err, new(*module.UntouchedError))
}
